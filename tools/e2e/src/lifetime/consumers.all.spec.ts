/** consumers.release.spec.ts runs the cases on Postgres and DynamoDB. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { until } from '@tidemark/kernel/testing';
import { connectRelay } from '@tidemark/libs-client';
import { Rig } from '@tidemark/lifetime/testing';
import { afterTest } from '@tidemark/lifetime/testing/sqlite';
import { someOps } from '@tidemark/op-store/testing';
import { blocksOf } from '../manual/code-blocks.ts';
import { newFolder, sqlitePlace } from '../testing/lifetime-places.ts';
import { jsonOf } from '../testing/monitored-services.ts';
import { RelayProcess } from '../testing/relay-process.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';
import { consumerCases, wrongKeepings } from './consumer-cases.ts';

jest.setTimeout(180_000);

test.each(consumerCases)('$title', async ({ run }) => run(await new Rig(sqlitePlace()).open()));

test.each(Object.entries(wrongKeepings))('a relay that %s is caught', async (name, keeping) => {
  const { run } = consumerCases.find(({ catches }) => catches?.includes(name))!;
  await expect(run(await new Rig(sqlitePlace()).open(), keeping)).rejects.toThrow(/expect.*\(/);
});

test('CON-2: the worker of the guide counts each op once, also when it is killed and gets all pages again', async () => {
  const example = readFileSync(path.join(root, 'docs/examples/worker.js'), 'utf8');
  const excerpts = blocksOf('docs/consumers.md', 'js').flatMap(({ code }) => code.split('// ...\n'));
  expect(excerpts).toHaveLength(2);
  for (const excerpt of excerpts) expect(example).toContain(excerpt);
  const folder = newFolder();
  const [script, file] = [path.join(folder, 'worker.mjs'), path.join(folder, 'sales.sqlite')];
  const client = pathToFileURL(path.join(root, 'libs/client/plain/index.ts'));
  writeFileSync(script, example.replace('tidemark/client', client.href));
  await buildServices();
  const relay = await RelayProcess.start({ TIDEMARK_DATA: folder });
  afterTest(() => relay.stop());

  const consumer = `${relay.url}/v1/streams/0.orders/consumers/sales`;
  const state = async () => (await (await fetch(consumer)).json()) as { cursor?: number };
  const order = (prefix: string) => {
    const ops = someOps(700, prefix).map((op) => ({ ...op, value: '{"product":"flour","pieces":2}' }));
    return connectRelay({ url: relay.url }).push('0.orders', ops);
  };
  async function workUntil(cursor: number, end: NodeJS.Signals): Promise<unknown> {
    const worker = spawn(process.execPath, ['--no-warnings', script, relay.url, file], { stdio: 'inherit' });
    afterTest(() => worker.kill('SIGKILL'));
    const exited = once(worker, 'exit');
    await until(async () => worker.exitCode !== null || (await state()).cursor === cursor);
    worker.kill(end);
    return (await exited)[0];
  }

  await order('first');
  expect(await workUntil(700, 'SIGKILL')).toBeNull();
  // As if its commits were lost, and the next pages were cut elsewhere.
  expect((await fetch(`${consumer}/move`, jsonOf('{"cursor":3}'))).status).toBe(200);
  await order('second');
  expect(await workUntil(1400, 'SIGTERM')).toBe(0);
  expect(await state()).toMatchObject({ cursor: 1400, lag: 0, holder: null });
  const db = new DatabaseSync(file);
  afterTest(() => db.close());
  expect(db.prepare('SELECT product, pieces FROM sales').all()).toEqual([{ product: 'flour', pieces: 2800 }]);
});
