import { Semaphore } from '@tidemark/kernel';
import { SERVICES } from '../testing/fixture.ts';
import { buildServices } from '../testing/service-process.ts';
import type { Stores } from './replicated-site.ts';
import {
  type Failure,
  HOST_DEATH,
  NATS_CRASH,
  NATS_ISOLATION,
  SHUTDOWN,
  checkTakeover,
  crash,
  linkCut,
} from './takeover.ts';

jest.setTimeout(900_000);
beforeAll(buildServices);

const ENDS = [SHUTDOWN, ...SERVICES.map(crash), HOST_DEATH];
const DEPLOYMENTS: readonly [name: string, Stores, Failure[]][] = [
  ['Postgres', { log: 'postgres' }, [...SERVICES.map((service) => linkCut(service, 'Postgres')), ...ENDS]],
  [
    'DynamoDB and NATS',
    { log: 'dynamodb' },
    [
      ...SERVICES.map((service) => linkCut(service, 'DynamoDB')),
      linkCut('fold-worker', 'DynamoDB Streams'),
      // On these stores a fold-worker does not connect to NATS.
      linkCut('relay', 'NATS'),
      linkCut('ingest', 'NATS'),
      ...ENDS,
      NATS_CRASH,
      NATS_ISOLATION,
    ],
  ],
  // The replica stays in rotation for a minute, and still claims the ids of the events that it cannot queue.
  [
    "DynamoDB with the chart's grace period",
    { log: 'dynamodb', settings: { TIDEMARK_STORE_GRACE_SECS: '60' } },
    [linkCut('ingest', 'NATS')],
  ],
  // The other mixes in which a lease is kept in another store than its work.
  ['Postgres and NATS', { log: 'postgres', settings: { TIDEMARK_BROKER: 'nats' } }, [linkCut('relay', 'Postgres')]],
  [
    'DynamoDB with views in Postgres',
    { log: 'dynamodb', settings: { FOLD_VIEWS: 'postgres' } },
    [linkCut('fold-worker', 'Postgres')],
  ],
];

/** The cases share nothing and mostly wait, but one on DynamoDB and NATS still needs almost half a core. */
const turns = new Semaphore(2);

for (const [name, stores, failures] of DEPLOYMENTS)
  for (const failure of failures)
    test.concurrent(`OPS-9: on ${name}, events flow again when ${failure.title}`, () =>
      turns.run(() => checkTakeover(stores, failure)));
