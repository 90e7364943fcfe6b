import { mkdirSync, readdirSync, renameSync } from 'node:fs';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { postgresAndDynamodbTests } from '@tidemark/tools-services/testing';
import { ask } from '../testing/http.ts';
import { buildServices } from '../testing/service-process.ts';
import { MovingSite } from './moving-site.ts';

beforeAll(buildServices, 120_000);

const POLL_MS = 100;

const bothTest = postgresAndDynamodbTests();
const failure = (text: string) => ({ code: 1, stderr: expect.stringContaining(text) });

function putFilesAside(site: MovingSite): void {
  const data = site.env.TIDEMARK_DATA!;
  mkdirSync(path.join(data, 'old'));
  for (const name of readdirSync(data).filter((name) => /^(relay\.|views\.|dedupe)/.test(name)))
    renameSync(path.join(data, name), path.join(data, 'old', name));
}

bothTest(
  'MOV-1, MOV-4: a log moves the other way round, and no relay starts on a store that is not the log',
  async (postgres, dynamodb) => {
    const site = await MovingSite.begin(postgres, dynamodb);
    expect(await site.refusalOf({ RELAY_STORE: 'dynamodb' })).toContain('run `tidemark log move dynamodb`');
    expect(await site.tidemark('log', 'move', 'dynamodb', '--finish')).toMatchObject(failure('stop the services'));
    const marker = `${site.url('relay')}/v1/streams/0.rides/consumers/unfinished-forget`;
    await fetch(marker, { method: 'PUT', body: '{"from":"head"}' });
    expect(await site.tidemark('log', 'move', 'dynamodb')).toMatchObject(failure('forget of 0.rides is unfinished'));
    await fetch(marker, { method: 'DELETE' });
    await site.stop();
    await site.finish('dynamodb');
    await site.expectNothingLost();
    expect(await site.refusalOf({ RELAY_STORE: 'sqlite' })).toContain('was moved to another store');
    expect(await site.refusalOf({ RELAY_STORE: 'postgres' })).toContain('run `tidemark log move postgres`');

    await site.stop();
    await site.finish('postgres');
    await site.expectNothingLost();

    await site.stop();
    putFilesAside(site);
    await site.killFinish('sqlite');
    expect(await site.refusalOf({ RELAY_STORE: 'sqlite' })).toContain('is incomplete');
    expect(await site.succeeds('log', 'move', 'sqlite', '--cancel')).toContain('nothing is lost');
    await site.start();
    await site.underLoad(async () => {});
    await site.stop();
    expect(await site.finish('sqlite')).toMatchObject({ INGEST_DEDUPE: 'embedded', FOLD_VIEWS: 'sqlite' });
    await site.expectNothingLost();
    await site.succeeds('log', 'verify', '--views', '0.rides', 'tasks', 'pushed');
  },
  300_000,
);

bothTest(
  'MOV-3: dead letters, and ids that only have a hash, stop a move until the operator has decided',
  async (postgres, dynamodb) => {
    const site = await MovingSite.begin(postgres, dynamodb);
    await ask(`${site.url('ingest')}/v1/ingest?table=secrets`, JSON.stringify({ event_id: 'x'.repeat(2000) }));
    await site.stop();
    await site.queueNoEvent();
    expect(await site.tidemark('log', 'move', 'postgres', '--finish')).toMatchObject(failure('1 dead letters'));
    const args = ['log', 'move', 'postgres', '--finish', '--keep', 'queue', '--json'];
    expect(await site.tidemark(...args)).toMatchObject(failure('1 ids cannot be moved'));
    const settings = { INGEST_DEDUPE: 'postgres', TIDEMARK_BROKER: 'embedded' };
    expect(JSON.parse(await site.succeeds(...args, '--forget-ids'))).toMatchObject({
      state: 'moved',
      forgotten_ids: 1,
      settings,
    });
    expect(JSON.parse(await site.succeeds('log', 'move', 'postgres', '--json'))).toMatchObject({
      state: 'already_moved',
      settings,
    });
    site.env = { ...site.env, ...settings };
    await site.start(['ingest']);
  },
  300_000,
);

bothTest(
  'MOV-5: an ingest that was forgotten refuses events after a move, until the way back is taken',
  async (postgres, dynamodb) => {
    const site = await MovingSite.begin(postgres, dynamodb);
    await site.stop();
    await site.finish('postgres');
    await site.stop();
    putFilesAside(site);
    await site.start(['ingest']);
    const request = { method: 'POST', body: '{"event_id":"late"}', headers: { 'content-type': 'application/json' } };
    const post = () => fetch(`${site.url('ingest')}/v1/ingest?table=secrets`, request);
    const readiness = async () => (await fetch(`${site.url('ingest')}/readyz`)).text();

    await site.succeeds('log', 'move', 'sqlite', '--finish', '--forget-ids');
    const refused = await post();
    expect([refused.status, refused.headers.get('Tidemark-Outcome')]).toEqual([503, 'not-done']);
    expect(await refused.text()).toContain('this queue was sealed');
    await until(async () => (await readiness()).includes('this queue was sealed'), POLL_MS);
    expect(await site.tidemark('log', 'move', 'sqlite', '--cancel')).toMatchObject(failure('--cancel --give-up'));
    expect((await post()).status).toBe(503);

    await site.succeeds('log', 'move', 'sqlite', '--cancel', '--give-up');
    expect(await (await post()).json()).toEqual({ ok: true });
    // The second move has lifted the seal of the first.
    site.env = { ...site.env, INGEST_DEDUPE: 'embedded', TIDEMARK_BROKER: 'embedded' };
    await site.start(['ingest']);
    expect(await (await post()).json()).toEqual({ ok: true });
  },
  300_000,
);

bothTest(
  'MOV-1: a cut log moves from SQLite to Postgres to DynamoDB under load and kills, and nothing is lost, doubled or renumbered',
  async (postgres, dynamodb) => {
    const site = await MovingSite.begin(postgres, dynamodb);
    expect(await site.moveUnderLoad('postgres')).toMatchObject({
      INGEST_DEDUPE: 'postgres',
      TIDEMARK_BROKER: 'postgres',
    });
    const old = { INGEST_DEDUPE: 'embedded', TIDEMARK_BROKER: 'embedded' };
    expect(await site.refusalOf(old, 'ingest')).toContain('this queue was sealed');
    expect(await site.moveUnderLoad('dynamodb')).toMatchObject({ INGEST_DEDUPE: 'dynamodb', FOLD_VIEWS: 'dynamodb' });
  },
  240_000,
);
