import { conformsInDynamodb } from '../testing/dynamodb/store.ts';

describe('the op store in DynamoDB', () => conformsInDynamodb());
