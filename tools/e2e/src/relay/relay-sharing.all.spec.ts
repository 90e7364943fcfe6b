import { serverTests } from '@tidemark/tools-services/testing';
import { newFolder } from '../testing/lifetime-places.ts';
import { buildServices } from '../testing/service-process.ts';
import { runSharingSuite } from './sharing-suite.ts';

beforeAll(buildServices, 60_000);

serverTests('postgres')(
  'RLY-18: two relays on one Postgres database keep every promise',
  ({ endpoint }) => runSharingSuite({ TIDEMARK_DATA: newFolder(), RELAY_STORE: 'postgres', DATABASE_URL: endpoint }),
  240_000,
);
