import { globSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { someOps } from '@tidemark/op-store/testing';
import { ask, push } from '../testing/http.ts';
import { backedUp, eagerRetention, killLoop, start, tidemarkLog } from '../testing/lifetime-drill.ts';
import { sqlitePlace } from '../testing/lifetime-places.ts';
import { buildServices } from '../testing/service-process.ts';

const TEST_MS = 600_000;
beforeAll(buildServices, 120_000);

const saying = (text: string) => expect.stringContaining(text);
const change = (env: NodeJS.ProcessEnv, file: string, sql: string) =>
  sqlitePlace(path.join(env.TIDEMARK_DATA!, file)).sql(sql);

test(
  'LIF-17: verify repairs a view beside a running fold, but not from a damaged log, and cannot check an erased stream',
  async () => {
    const env = { ...eagerRetention(), RELAY_RETENTION_FILE: undefined };
    const [relay, fold] = await Promise.all([start('relay', env), start('fold-worker', env)]);
    const folded = async (stream: string, count: number) => {
      const ops = someOps(count).map((op) => ({
        ...op,
        domain: 'event',
        targetId: op.opId,
        field: 'body',
        value: '{}',
      }));
      await push(relay.url, stream, ops);
      const page = await ask<{ documents: [] }>(
        `${fold.url}/v1/streams/${stream}/documents/item?min_seq=${count}&wait=50`,
      );
      return page.documents.length;
    };
    for (const stream of ['s', 'erased']) await folded(stream, 3);
    await fetch(`${relay.url}/v1/streams/erased`, { method: 'DELETE' });
    await change(env, 'views.sqlite', 'DELETE FROM cells WHERE seq = 1');
    const damaged = await backedUp(env);
    await change(damaged, 'relay.sqlite', 'DELETE FROM stream_ops WHERE seq = 2');
    expect(await tidemarkLog(damaged, 'verify', '--views', '--repair')).toMatchObject({
      code: 1,
      stderr: saying('not repaired'),
    });
    expect(await tidemarkLog(env, 'verify', '--repair')).toMatchObject({ stderr: saying('needs --views') });
    expect(await tidemarkLog(env, 'verify', '--views')).toMatchObject({ code: 1 });
    expect(await folded('s', 3)).toBe(2);
    expect(await tidemarkLog(env, 'verify', '--views', '--repair')).toMatchObject({
      code: 2,
      stdout: saying('not checked: 1, skipped: 1, repaired: 1'),
    });
    expect(await folded('s', 4)).toBe(4);

    const lease = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '{"through":1,"lease_secs":600}',
    };
    await fetch(`${relay.url}/v1/streams/s/readers/mine`, lease);
    for (const code of [0, 1])
      expect(
        await tidemarkLog(env, 'readers', '--relay', relay.url, '--stream', 's', '--remove', 'mine'),
      ).toMatchObject({ code });
  },
  TEST_MS,
);

test(
  'LIF-3, LIF-17: a relay is killed while it cuts, and verify has its exit codes',
  async () => {
    const env = eagerRetention();
    await killLoop(env, 2);
    truncateSync(globSync(`${fileURLToPath(env.TIDEMARK_ARCHIVE!)}/*/*.gz`).sort()[0]!, 100);
    expect(await tidemarkLog(env, 'verify')).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^s {2}seq 1: .* truncated/),
    });
    expect(await tidemarkLog({ ...env, TIDEMARK_ARCHIVE: '' }, 'verify')).toMatchObject({
      code: 2,
      stderr: saying('TIDEMARK_ARCHIVE'),
    });
    writeFileSync(`${fileURLToPath(env.TIDEMARK_ARCHIVE!)}/archive.json`, '{');
    await change(env, 'relay.sqlite', 'DELETE FROM stream_ops');
    expect(await tidemarkLog(env, 'verify')).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^archive.json .* damaged.*\ns {2}seq \d+: all ops from here on are missing/),
    });
  },
  TEST_MS,
);
