import 'reflect-metadata';
import { MemoryBroker } from '@tidemark/broker/testing';
import { MemoryDedupeStore, MemoryDeduplicator } from '@tidemark/dedupe/testing';
import { IngestService, type Tables, defaultTables } from '@tidemark/ingest';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { Metrics, ProbesModule, createHttp, createLog, json } from '@tidemark/service-kit';
import { AppModule } from '../app.module.ts';
import { ingest } from '../ingest.ts';
import { Overload } from '../overload.ts';
import { admitRequests } from '../wiring.ts';

type HttpParts = Parameters<typeof createHttp>[2];
type Bounds = NonNullable<Parameters<typeof createHttp>[1]['bounds']>;

/** Ingest over HTTP on memory models, for specs. */
export async function startIngest(tables: Tables = defaultTables, more: Partial<HttpParts> = {}, bounds: Bounds = {}) {
  const time = new ManualTime();
  const broker = new MemoryBroker({ clock: time, sleeper: time });
  for (const tenant of tables.tenants()) await broker.openQueue(tenant, 1n << 30n);
  const deduplicator = new MemoryDeduplicator(new MemoryDedupeStore({ clock: time, random: new SeededRandom(1) }));
  const service = new IngestService({ deduplicator, broker, tables, clock: time, sleeper: time, leaseMs: 30_000 });
  const metrics = new Metrics('ingest');
  const parts = { log: createLog('ingest', 'silent'), metrics, clock: time, stopping: new AbortController().signal };
  const probes = {
    live: () => json('{"status":"ok"}'),
    ready: async () => json('{"status":"ok","checks":{"dedupe":"ok","broker":"ok"}}'),
  };
  const exposition = async () => ({
    ...json(await metrics.registry.metrics()),
    contentType: metrics.registry.contentType,
  });
  const overload = new Overload(service.load, time, ['INGEST_PG_POOL_MAX']);
  const app = await createHttp(
    ProbesModule.around(AppModule.create({ service, overload, clock: time, metrics }), probes, exposition),
    {
      ...ingest.http,
      bounds,
      admit: admitRequests(service, time, more.gate?.cors ?? []),
      overload,
    },
    { ...parts, ...more },
  );
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  return {
    app,
    service,
    broker,
    deduplicator,
    overload,
    time,
    url,
    post: (body: string | Uint8Array<ArrayBuffer>, headers: Record<string, string> = {}, query = '?table=events') =>
      fetch(`${url}/v1/ingest${query}`, {
        method: 'POST',
        body,
        headers: { 'content-type': 'application/json', ...headers },
      }),
    stored: async (tenant = '0') => (await broker.stats(tenant)).messages,
    close: () => app.close(),
  };
}
