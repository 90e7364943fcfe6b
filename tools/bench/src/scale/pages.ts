// On Postgres and SQLite, scans read up to 1,000 streams at a time. Retention and the workers' reports read 250, then
// pause for up to 200 ms to let requests through.
import { strict as assert } from 'node:assert';
import { execFile } from 'node:child_process';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { figure, printMarkdown } from '../measure/report.ts';
import { getJson } from '../peers/processes.ts';
import { Deployment, metricOf, ROOT } from './deployment.ts';
import type { Run } from './figures.ts';

/** The statements of each walk over all streams. Those of the idle services during it count too. */
export async function pages({ postgres, figures, isQuick }: Run): Promise<void> {
  const streams = isQuick ? 3000 : 20_000;
  const deployment = await Deployment.start(postgres, 'pages', 1);
  const { database } = deployment;
  await deployment.stop('relay', 'fold-worker');
  await deployment.addIdleStreams(streams - 1);
  const rows: string[][] = [];
  const count = async (what: string, walk: () => Promise<number>): Promise<void> => {
    const [before, startedAtMs] = [await database.statements(), performance.now()];
    assert.equal(await walk(), streams, `the streams of ${what}`);
    const statements = (await database.statements()) - before;
    rows.push([what, figure(statements), figure((performance.now() - startedAtMs) / 1000)]);
    figures.add(`Statements for 1,000 streams: ${what}`, (1000 * statements) / streams);
  };

  await count('the start of a relay with its first retention run', async () => {
    await runRetention(deployment);
    return database.run('SELECT count(*) FROM stream_lifetimes');
  });
  await count('the start of a relay with a later retention run', async () => {
    await runRetention(deployment);
    return database.run('SELECT count(*) FROM stream_lifetimes');
  });
  await Promise.all([deployment.add('relay'), deployment.add('fold-worker')]);
  await count('`GET /v1/streams`', () => listed(`${deployment.url('relay')}/v1/streams`));
  await count('`GET /v1/log/readers`', () => listed(`${deployment.url('relay')}/v1/log/readers`));
  await count('`GET /v1/fold/streams`', () => listed(`${deployment.url('fold-worker')}/v1/fold/streams`));
  await count(
    '`tidemark status`',
    async () => JSON.parse(await command(deployment, 'status', '--json')).streams.length,
  );
  await count(
    '`tidemark log verify`',
    async () => (await command(deployment, 'log', 'verify')).split(' ops through seq ').length - 1,
  );
  await deployment.verifyAndEnd();
  printMarkdown([`${figure(streams)} streams`, 'Statements', 'Seconds'], rows);
}

/** One whole run, by a relay that is then stopped. Its lease is ended, so that the next relay begins with a run too. */
export async function runRetention(deployment: Deployment): Promise<void> {
  await deployment.add('relay', 1, deployment.retention);
  const relay = deployment.replicas.relay.at(-1)!;
  // The gauge grows during a run, and then keeps its length.
  for (let [before, now] = [0, 0]; now === 0 || now !== before; await sleep(200))
    [before, now] = [now, await metricOf(relay, 'tidemark_retention_run_seconds')];
  assert.equal(await metricOf(relay, 'tidemark_retention_problems'), 0);
  await deployment.stop('relay');
  await deployment.database.run(`UPDATE log_lifetime SET state = state::jsonb || '{"worker":null}'`);
}

async function listed(url: string): Promise<number> {
  let streams = 0;
  for (let after = ''; ;) {
    const page = await getJson<{ streams: unknown[]; next: string | null }>(`${url}?limit=1000${after}`);
    streams += page.streams.length;
    if (page.next === null) return streams;
    after = `&after=${encodeURIComponent(page.next)}`;
  }
}

/** Rejects unless it exits with 0. */
async function command(deployment: Deployment, ...args: string[]): Promise<string> {
  const { folder } = deployment.replicas.relay[0]!;
  const env = {
    ...deployment.env,
    // So that no context of the user names other services.
    HOME: folder,
    RELAY_ADDR: new URL(deployment.url('relay')).host,
    INGEST_ADDR: new URL(deployment.url('ingest')).host,
    FOLD_ADDR: new URL(deployment.url('fold-worker')).host,
  };
  const options = { env, cwd: folder, maxBuffer: 2 ** 28 };
  return (
    await promisify(execFile)(process.execPath, [path.join(ROOT, 'tools/launcher/tidemark.mjs'), ...args], options)
  ).stdout;
}
