// An example of a developer's own module, and of its test with @nestjs/testing.
import { HttpException, Inject, Injectable, Module } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { MemoryBroker } from '@tidemark/broker/testing';
import { MemoryDedupeStore, MemoryDeduplicator } from '@tidemark/dedupe/testing';
import { type IngestCaller, IngestService, defaultTables } from '@tidemark/ingest';
import { ManualTime } from '@tidemark/kernel/testing';
import { SETTINGS, ServiceContext, parseSettings } from '@tidemark/service-kit';
import { TestProcess } from '@tidemark/service-kit/testing/service';
import { WITHOUT_FOLDER } from '@tidemark/tables';
import { AppModule } from './app.module.ts';
import { type IngestSettings, ingestSettings } from './config.ts';
import { EventsModule } from './events/events.module.ts';
import { IngestStores } from './stores/stores.module.ts';

@Injectable()
class Quota {
  readonly eventBytesMax: number = 1000;
}

@Injectable()
class PingService {
  constructor(
    private readonly ingest: IngestService,
    private readonly stores: IngestStores,
    private readonly context: ServiceContext,
    private readonly quota: Quota,
    @Inject(SETTINGS) private readonly settings: IngestSettings,
  ) {}

  /** A controller passes `identityOf(request) ?? undefined` as `sender`, so that the table's grants apply. */
  async ping(table: string, id: string, sender: IngestCaller | undefined): Promise<string> {
    const body = Buffer.from(JSON.stringify({ event_id: id, port: this.settings.INGEST_ADDR.port }));
    if (body.length > this.quota.eventBytesMax) return 'over quota';
    const [tenant] = this.stores.tables.tenants();
    const head = { tenant, table, sender, contentType: 'application/json' };
    const response = await this.ingest.ingest({ ...head, body, receivedMs: this.context.clock.now() });
    // A refusal is returned, not thrown.
    if (response.status !== 200) throw new HttpException(response.body, response.status);
    return response.body;
  }
}

@Module({ imports: [EventsModule], providers: [Quota, PingService] })
class PingModule {}

test('a module of your own injects the flows, the stores and the settings', async () => {
  const process = new TestProcess('ingest', new ManualTime());
  const broker = new MemoryBroker(process.context);
  await broker.openQueue('0', 1n << 20n);
  const stores = {
    broker,
    deduplicator: new MemoryDeduplicator(new MemoryDedupeStore(process.context)),
    publishJointly: null,
    tables: defaultTables,
    tableFiles: () => WITHOUT_FOLDER,
  };
  const service = process.around(AppModule.forRoot(stores), parseSettings(ingestSettings, 'INGEST_', {}));
  const module = await Test.createTestingModule({ imports: [service, PingModule] })
    .overrideProvider(Quota)
    .useValue({ eventBytesMax: 40 })
    .compile();

  const pings = module.get(PingService);
  const caller = { name: 'monitor', roles: [], claims: {} };
  await expect(pings.ping('unknown', 'a', caller)).rejects.toMatchObject({ status: 404 });
  expect(await pings.ping('events', 'a', caller)).toBe('{"ok":true}');
  expect(await pings.ping('events', 'a', caller)).toBe('{"duplicate":true}');
  expect(await pings.ping('events', 'b'.repeat(40), caller)).toBe('over quota');
  expect(await broker.stats('0')).toMatchObject({ messages: 1n });
  await module.close();
});
