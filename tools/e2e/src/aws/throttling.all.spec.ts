import { serverTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { expectBulkWorkToFinish } from './throttled-site.ts';

beforeAll(buildServices, 120_000);

serverTests('dynamodb')(
  'a throttled move, cut, restore, catch-up, rebuild and erasure each finish in one run, for at most 1.2 times the units',
  async ({ endpoint }) => void (await expectBulkWorkToFinish(endpoint, { events: 12, eventBytes: 30_000 })),
  240_000,
);
