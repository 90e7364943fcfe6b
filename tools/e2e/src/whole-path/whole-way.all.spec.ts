import { SeededRandom } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { goWholeWay } from './whole-way.ts';

const MS_MAX = 180_000;

serverTests('nats')(
  'what ingest answers is in the log and in the documents, once, through ids that come again, restarts, kills and another broker',
  ({ endpoint }) => goWholeWay({ random: new SeededRandom(1), starts: 3, nats: endpoint }),
  MS_MAX,
);
