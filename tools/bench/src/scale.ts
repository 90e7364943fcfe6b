// What idle tenants and streams cost on Postgres, what replicas add, and what an open snapshot costs an append.
//   node tools/bench/src/scale.ts [--quick] [PART...]
import { parseArgs } from 'node:util';
import { publish, PUBLISH_HELP, PUBLISH_OPTIONS, readPublishMode } from './measure/publish.ts';
import { machineLine, printJson } from './measure/report.ts';
import { startCountingPostgres } from './scale/database.ts';
import { Deployment } from './scale/deployment.ts';
import { Figures } from './scale/figures.ts';
import { idle } from './scale/idle.ts';
import { pages } from './scale/pages.ts';
import { idlePartitions, partitions } from './scale/partitions.ts';
import { replicas } from './scale/replicas.ts';
import { snapshot } from './scale/snapshot.ts';
import { thisBuild } from './whole-path/systems.ts';

const PARTS = {
  idle,
  pages,
  snapshot,
  ingest: replicas('ingest'),
  relays: replicas('relay'),
  workers: replicas('fold-worker'),
  partitions,
  'idle-partitions': idlePartitions,
};

const HELP = `npm run bench -- scale [--quick] [PART...]

  idle       statements a second, and the time from push to document, beside 1,000 tenants and 100,000 streams
  pages      statements of lists, status, verify and retention for 20,000 streams
  snapshot   pages that an append reads while a snapshot is open
  ingest, relays, workers
             the same events with 1, 2 and 4 replicas of that service, and the takeover after a kill
  partitions one table from POST to total or states on DynamoDB and NATS, with and without 16 partitions
  idle-partitions
             requests a second of the same deployment at rest, with and without 64 partitions

With partitions as the only part:
${PUBLISH_HELP}

Without a part it runs all. Linux only. For example: npm run bench -- scale --quick snapshot workers`;

const { values, positionals } = parseArgs({
  options: { quick: { type: 'boolean', default: false }, help: { type: 'boolean' }, ...PUBLISH_OPTIONS },
  allowPositionals: true,
});
if (values.help || !positionals.every((name) => Object.hasOwn(PARTS, name))) {
  console.error(HELP);
  process.exit(values.help ? 0 : 2);
}

const publishMode = readPublishMode('scale', 'partitions');
console.log(machineLine());
await thisBuild();
const figures = new Figures();
const postgres = await startCountingPostgres();
const failures: { readonly part: string; readonly reason: string }[] = [];
for (const [part, run] of Object.entries(PARTS)) {
  if (positionals.length > 0 && !positionals.includes(part)) continue;
  await run({ postgres, figures, isQuick: values.quick }).catch((thrown: unknown) => {
    console.error(`\nFAIL ${part}, so its figures are not verified:`, thrown);
    failures.push({ part, reason: String(thrown) });
  });
  await Deployment.stopAll();
}
await postgres.stop();
figures.print();
printJson('scale', figures.values, NaN, failures);
if (publishMode !== null) {
  if (failures.length === 0) publish(publishMode, figures.published);
  else console.error('Nothing was published, because of the failures above.');
}
process.exit(failures.length > 0 ? 1 : 0);
