import { serverTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { createStack } from './aws-templates.ts';
import { TITLE, wholeProduct } from './whole-product.ts';

beforeAll(buildServices, 180_000);

serverTests('dynamodb')(
  TITLE,
  ({ endpoint }) => wholeProduct(endpoint, (prefix, { client }) => createStack(client, prefix)),
  600_000,
);
