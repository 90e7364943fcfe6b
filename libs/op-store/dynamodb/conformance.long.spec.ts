import { conformsInDynamodb } from '../testing/dynamodb/store.ts';

/** The protocol of older relays keeps the same contract. */
describe('the op store in DynamoDB with rounds of one op', () => conformsInDynamodb({ maxOpsPerRound: 1 }));
