import { serverTests } from '@tidemark/tools-services/testing';
import { brokerConformance } from '../testing/index.ts';
import { SpecBroker } from '../testing/jetstream/broker.ts';

const natsTest = serverTests('nats');

let spec: SpecBroker;
afterEach(() => spec?.end());

for (const { title, run } of brokerConformance) {
  natsTest(title, ({ endpoint }) => run((spec = new SpecBroker(endpoint))));
}
