import { until } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { ask } from '../testing/http.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

beforeAll(buildServices, 120_000);

serverTests('postgres')(
  'OPS-4: doctor fails through both fold-workers while one of them cannot fold its stream',
  async ({ endpoint }) => {
    await using cleanup = new AsyncDisposableStack();
    const database = cleanup.adopt(new pg.Client(endpoint), (client) => client.end());
    await database.connect();
    const schema = `replicas_${process.pid}`;
    await database.query(`CREATE SCHEMA ${schema}; SET search_path = ${schema}`);
    cleanup.defer(async () => void (await database.query(`DROP SCHEMA ${schema} CASCADE`)));
    const databaseUrl = new URL(endpoint);
    databaseUrl.searchParams.set('options', `-csearch_path=${schema}`);
    // With this lease, the idle worker does not try the stream of the other during the test.
    const env = { TIDEMARK_STORE: 'postgres', DATABASE_URL: databaseUrl.href, FOLD_LEASE_SECS: '120' };
    const start = async (app: 'relay' | 'ingest' | 'fold-worker', address: string) => {
      const service = new ServiceProcess(app, { ...env, [address]: '127.0.0.1:0' });
      cleanup.defer(() => service.destroy());
      return { service, url: (await service.listening()).url };
    };
    const relay = await start('relay', 'RELAY_ADDR');
    const ingest = await start('ingest', 'INGEST_ADDR');
    const workers = [await start('fold-worker', 'FOLD_ADDR'), await start('fold-worker', 'FOLD_ADDR')];
    for (const { service } of workers) await service.logs((line) => line['workers'] === 2);
    const tidemark = operatorCommand('tidemark', process.env);
    const doctors = () =>
      Promise.all(workers.map(({ url }) => tidemark('doctor', '--relay', relay.url, '--fold', url)));
    const countStuck = async () => {
      const statuses = await Promise.all(workers.map(({ url }) => ask<{ stuck: object[] }>(`${url}/v1/fold`)));
      return statuses.flatMap(({ stuck }) => stuck).length;
    };

    await database.query('ALTER TABLE view_marks ADD CONSTRAINT blocked CHECK (folded_through = 0)');
    const headers = { 'content-type': 'application/json' };
    await fetch(`${ingest.url}/v1/ingest?table=events`, { method: 'POST', headers, body: '{"event_id":"a"}' });
    await until(async () => (await countStuck()) > 0);
    const verdicts = (await doctors()).map(({ code, stdout }) => `${code} ${/is stuck \(|has not moved/.exec(stdout)}`);
    expect(verdicts.sort()).toEqual(['1 has not moved', '1 is stuck (']);

    await database.query('ALTER TABLE view_marks DROP CONSTRAINT blocked');
    await until(async () => (await countStuck()) === 0);
    const clean = { code: 0, stdout: expect.stringContaining('nothing is stuck') };
    expect(await doctors()).toMatchObject([clean, clean]);
  },
  180_000,
);
