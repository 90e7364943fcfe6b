import { serverTests } from '@tidemark/tools-services/testing';
import { conform } from '../testing/real-time.ts';
import { brokerConformance } from '../testing/index.ts';
import { SpecBroker } from '../testing/jetstream/broker.ts';

const natsTest = serverTests('nats');

/** Shorter than in production, so that tests can wait for its end. */
const DUPLICATE_WINDOW_MS = 1000;

for (const one of brokerConformance) {
  natsTest(one.title, ({ endpoint }) =>
    conform(one, () => new SpecBroker(endpoint, { duplicateWindowMs: DUPLICATE_WINDOW_MS })),
  );
}
