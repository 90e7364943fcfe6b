import { buildServices } from '../testing/service-process.ts';
import { checkTakeover, linkCut } from '../takeover/takeover.ts';

jest.setTimeout(400_000);
beforeAll(buildServices);

// This has a single NATS server. takeover.release.spec.ts has all pairs on a cluster.
test('OPS-9: a second relay takes over the queues and webhooks of one that has lost only DynamoDB', () =>
  checkTakeover({ log: 'dynamodb', hasSingleNats: true }, linkCut('relay', 'DynamoDB')));
