import { serverTests } from '@tidemark/tools-services/testing';
import { casesFor } from '../testing/index.ts';
import { manifest, runCase } from '../testing/dynamodb/table.ts';

const dynamodbTest = serverTests('dynamodb');

describe('the contract', () => {
  for (const one of casesFor(manifest).filter(({ isLarge }) => !isLarge))
    dynamodbTest(one.title, ({ endpoint }) => runCase(one, endpoint), 120_000);
});
