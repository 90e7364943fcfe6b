import { serverTests } from '@tidemark/tools-services/testing';
import { casesFor } from '../testing/index.ts';
import { manifest, runCase } from '../testing/dynamodb/table.ts';

const dynamodbTest = serverTests('dynamodb');

describe('the contract with thousands of ids', () => {
  for (const one of casesFor(manifest).filter(({ isLarge }) => isLarge))
    dynamodbTest(one.title, ({ endpoint }) => runCase(one, endpoint), 600_000);
});
