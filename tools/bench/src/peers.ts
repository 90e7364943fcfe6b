// Tidemark and its peers at one job: take a JSON event of 300 bytes over the network, answer when it is durable, keep
// the order of each stream, survive a retry. The results are in docs/operating/performance.md. Tables go to stdout,
// progress to stderr. Linux only.
//
// All servers use the same disk and one Node client process. After a warm-up of 30,000 single and 100,000 batched
// events, the systems take turns. Each writer has one connection and stream, and awaits each response; four send the
// batches. "One client" is `tidemark/client` or `@redis/client`. The reader parses 5,120 events. `strace` confirms that
// every system syncs each event of a single writer.
//
// - Tidemark relay: defaults; the event is the `value` of an op. A retry is recognised by: op id.
// - Tidemark ingest: defaults, but a lease of 10 s; it responds when the event is queued. A retry is recognised by:
//   event id.
// - Durable Streams: the Node server, which its makers recommend for development only. A retry is recognised by:
//   producer's sequence number.
// - Redis streams: `appendfsync always`; a batch is a pipeline. A retry is recognised by: `XADD IDMP`, among the last
//   256 ids.
// - JetStream: one server, `sync_interval: always`, a stream for each writer. A retry is recognised by: message id, for
//   two minutes.
// - emmett: a library in the client, on Postgres with `synchronous_commit=on`. A retry is recognised by: expected
//   version.
// - bare INSERT: one prepared statement and one index, on such a Postgres. A retry is recognised by: unique key.
//
// After the rates, every tenth of 64 writers loses five responses and retries, every server gets `kill -9` under load,
// and the data is compared with what was acknowledged. This does not test a power cut.
import { publish, PUBLISH_HELP, readPublishMode } from './measure/publish.ts';
import {
  compare,
  DURABLE_STREAMS,
  EMMETT,
  FASTIFY,
  POSTGRES,
  publishedTables,
  REDIS,
  SQLITE,
} from './peers/compare.ts';
import { Contest } from './peers/contest.ts';
import { bareInsert, durableStreams, emmett, jetStream, redis } from './peers/others.ts';
import type { System } from './peers/system.ts';
import { bareFastify, ingest, relay } from './peers/tidemark.ts';

const SYSTEMS = {
  [SQLITE]: () => relay('embedded'),
  [POSTGRES]: () => relay('postgres'),
  'Tidemark ingest, embedded': () => ingest('embedded'),
  'Tidemark ingest, Postgres': () => ingest('postgres'),
  [DURABLE_STREAMS]: durableStreams,
  [REDIS]: redis,
  JetStream: jetStream,
  [EMMETT]: emmett,
  'bare INSERT': bareInsert,
  [FASTIFY]: bareFastify,
} satisfies Record<string, () => Promise<System>>;

const publishMode = readPublishMode('peers');
const words = publishMode === null ? process.argv.slice(2).filter((word) => word !== '--quick') : [];
const isIn = (name: string, word: string) => name.toLowerCase().includes(word.toLowerCase());
if (!words.every((word) => Object.keys(SYSTEMS).some((name) => isIn(name, word)))) {
  const names = Object.keys(SYSTEMS).join('\n  ');
  console.error(
    `npm run bench -- peers [--quick] [WORD...]\n\nWords select systems by a part of their name:\n  ${names}`,
  );
  console.error(`\n${PUBLISH_HELP}`);
  process.exit(words.includes('--help') ? 0 : 2);
}
const pace = process.argv.includes('--quick')
  ? { rounds: 1, turnMs: 150, warmUp: 0.03, cuts: 1 }
  : { rounds: 5, turnMs: 600, warmUp: 1, cuts: 5 };
const chosen = Object.entries(SYSTEMS).filter(([name]) => words.length === 0 || words.some((word) => isIn(name, word)));

const contest = new Contest().catchStrayErrors();
await compare(contest, chosen, pace);
if (publishMode !== null) {
  if (contest.exitCode === 0) publish(publishMode, publishedTables(contest));
  else console.error('Nothing was published, because of the failures above.');
}
process.exit(contest.exitCode);
