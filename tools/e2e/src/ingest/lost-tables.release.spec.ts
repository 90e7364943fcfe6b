import { serverTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { loseTables, TITLE } from './lost-tables.ts';

beforeAll(buildServices);

serverTests('nats')(`${TITLE}, on NATS`, ({ endpoint }) => loseTables({ NATS_URL: endpoint }));
serverTests('postgres')(`${TITLE}, on Postgres`, ({ endpoint }) =>
  loseTables({ TIDEMARK_STORE: 'postgres', DATABASE_URL: endpoint }),
);
