import { buildServices } from '../testing/service-process.ts';
import { checkTakeover, linkCut } from './takeover.ts';

jest.setTimeout(400_000);
beforeAll(buildServices);

// The gate uses exact versions, and the NATS that a cluster needs has none. The release check has all pairs.
test('OPS-9: a second relay takes over the queues and webhooks of one that has lost only DynamoDB', () =>
  checkTakeover({ log: 'dynamodb', hasSingleNats: true }, linkCut('relay', 'DynamoDB')));
