/** Lost segments, repairs, and the kills of lifetime.all.spec.ts on Postgres and S3. */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { Rig } from '@tidemark/lifetime/testing';
import { someOps } from '@tidemark/op-store/testing';
import { S3_BUCKET, S3_CREDENTIALS, s3Tests, skipped } from '@tidemark/tools-services/testing';
import { startServices } from '@tidemark/tools-services';
import { ask, push } from '../testing/http.ts';
import { backedUp, eagerRetention, killLoop, start, untilFloor, tidemarkLog } from '../testing/lifetime-drill.ts';
import { closedAfterTest, postgresPlace, sqlitePlace } from '../testing/lifetime-places.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { buildServices } from '../testing/service-process.ts';

const s3Test = s3Tests();
const TEST_MS = 600_000;
beforeAll(buildServices, 120_000);

const saying = (text: string) => expect.stringContaining(text);
const change = (env: NodeJS.ProcessEnv, file: string, sql: string) =>
  sqlitePlace(path.join(env.TIDEMARK_DATA!, file)).sql(sql);

test(
  'LIF-7: after give-up a new fold passes two lost segments, folds the ops between them, and warns its readers',
  async () => {
    const env: NodeJS.ProcessEnv = { ...eagerRetention(), RELAY_RETENTION_FILE: undefined };
    const rig = await new Rig(sqlitePlace(path.join(env.TIDEMARK_DATA!, 'relay.sqlite'))).open();
    const ops = someOps(22).map((op) => ({ ...op, domain: 'event', targetId: op.opId, field: 'body', value: '{}' }));
    await rig.log.append('s', ops);
    await rig.retain({ ops: 1 });
    for (const [name, bytes] of rig.archive.stored) {
      const file = path.join(fileURLToPath(env.TIDEMARK_ARCHIVE!), name);
      mkdirSync(path.dirname(file), { recursive: true });
      if (!/\/0+(5|13)-/.test(name)) writeFileSync(file, bytes);
    }
    const [relay, fold] = await Promise.all([start('relay', env), start('fold-worker', env)]);
    const log = (...args: string[]) => tidemarkLog(env, ...args, '--relay', relay.url);
    expect(await operatorCommand('tidemark', process.env)('doctor', '--relay', relay.url)).toMatchObject({
      code: 1,
      stdout: saying('tidemark log give-up'),
    });
    expect(await log('recover', '--skip-missing')).toMatchObject({ code: 1, stderr: saying('tidemark log give-up') });
    expect(await log('give-up', 's')).toMatchObject({ code: 1, stdout: saying('5 to 8, 13 to 16') });
    expect(await log('give-up', 's', '--yes')).toMatchObject({ code: 0, stdout: saying('8 ops were given up') });
    expect(await log('recover')).toMatchObject({ code: 0 });
    const answer = await fetch(`${fold.url}/v1/streams/s/documents/item?min_seq=22&wait=50`);
    const { documents } = (await answer.json()) as { documents: { id: string }[] };
    const intact = [ops.slice(0, 4), ops.slice(8, 12), ops.slice(16)].flat();
    expect(documents.map(({ id }) => id)).toEqual(intact.map(({ opId }) => opId).sort());
    const absent = await fetch(`${fold.url}/v1/streams/s/documents/item/op-5`);
    expect([absent.status, await absent.text()]).toEqual([404, saying('deleted or lost')]);
    expect(answer.headers.get('tidemark-warning')).toContain('may lack ops up to seq 16');
  },
  TEST_MS,
);

test(
  'LIF-17: verify replaces a wrong value of a view if a segment proves its op',
  async () => {
    const env = eagerRetention();
    const relay = await start('relay', env);
    const ops = someOps(3).map((op) => ({ ...op, domain: 'event', targetId: op.opId, field: 'body', value: '{}' }));
    await push(relay.url, 's', ops);
    await untilFloor(relay.url, 2);
    // A fold that ran earlier would hold the ops until its next report.
    const fold = await start('fold-worker', env);
    const documents = async () =>
      (await ask<{ documents: object[] }>(`${fold.url}/v1/streams/s/documents/item?min_seq=3&wait=50`)).documents;
    const right = await documents();
    await change(env, 'views.sqlite', `UPDATE cells SET value = '[]' WHERE seq = 2`);
    expect(await tidemarkLog(env, 'verify', '--views', '--repair')).toMatchObject({
      code: 0,
      stdout: saying('repaired: 1'),
    });
    expect(await documents()).toEqual(right);
    await change(env, 'relay.sqlite', `UPDATE stream_ops SET value = '[]' WHERE seq = 3`);
    expect(await tidemarkLog(env, 'verify', '--views', '--repair')).toMatchObject({ code: 1 });
    expect(await documents()).toEqual(right);
  },
  TEST_MS,
);

s3Test(
  'LIF-3, LIF-7: the same on Postgres and S3; a bucket that is away fails only readers below the floor',
  async ({ endpoint, server }) => {
    const { postgres, stop } = await startServices({ postgres: true });
    closedAfterTest({ close: stop });
    if (postgres.kind === 'absent') return skipped('kills on Postgres', postgres.reason);
    const env = {
      ...eagerRetention(),
      RELAY_STORE: 'postgres',
      DATABASE_URL: (await postgresPlace(postgres.endpoint)).url,
      TIDEMARK_ARCHIVE: `s3://${S3_BUCKET}/log`,
      TIDEMARK_ARCHIVE_ENDPOINT: endpoint,
      AWS_PROFILE: undefined,
      AWS_ACCESS_KEY_ID: S3_CREDENTIALS.accessKeyId,
      AWS_SECRET_ACCESS_KEY: S3_CREDENTIALS.secretAccessKey,
    };
    await killLoop(env, 1);
    await server.crash();
    const { url } = await start('relay', env);
    const answers = await Promise.all(
      ['/streams/s/ops', '/streams/s/ops?since=3999', '/readyz'].map((route) => fetch(url + route)),
    );
    expect([...answers.map(({ status }) => status), answers[0]?.headers.get('retry-after')]).toEqual([
      503,
      200,
      200,
      '5',
    ]);
  },
  TEST_MS,
);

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
