import { rmSync } from 'node:fs';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { QueueSite, expectErasedAfter, expectRepeatsAfter, withIds } from './queue-site.ts';

const natsTest = serverTests('nats');
const MS_MAX = 120_000;

beforeAll(buildServices, MS_MAX);

test(
  'BRK-10: the events of a deleted embedded queue are stored when they are sent again',
  async () => {
    await using site = new QueueSite();
    await expectRepeatsAfter(site, async () => {
      await site.stop(['ingest']);
      rmSync(path.join(site.folder, 'queue'), { recursive: true });
      await site.start('ingest');
    });
  },
  MS_MAX,
);

natsTest(
  'ERA-1, ERA-4: erased events leave NATS, and do not return with a new consumer',
  async ({ endpoint }) => {
    await using site = new QueueSite({ NATS_URL: endpoint });
    await expectErasedAfter(site, async () => {
      expect(await site.natsApi('STREAM.INFO.QUEUE')).toMatchObject({ state: { messages: 0, last_seq: 5 } });
      expect(await site.natsApi('CONSUMER.DELETE.QUEUE.relay-intake')).toMatchObject({ success: true });
    });
  },
  MS_MAX,
);

natsTest(
  'ING-9: ingest starts and refuses only the tenant for which NATS has no room',
  async ({ endpoint }) => {
    await using site = new QueueSite({ NATS_URL: endpoint, INGEST_QUEUE_BYTES: String(40 * 2 ** 30) });
    await site.start('ingest');
    await site.stop(['ingest']);
    site.addTenant('second');
    await site.start('ingest');
    expect(await site.post(withIds('a', 1))).toMatchObject({ status: 200, succeeded: 1 });
    const error = expect.stringContaining('the queue of tenant second cannot be opened');
    expect(await site.post(withIds('a', 1), 'second')).toMatchObject({ status: 503, error });
    expect(await site.warnings()).toEqual([
      expect.stringMatching(/^tenant second is not .*max_file_store.*INGEST_QUEUE_BYTES/),
    ]);
  },
  MS_MAX,
);

natsTest(
  'ING-6: a misconfigured consumer stops only its tenant, and ingest stays ready',
  async ({ endpoint }) => {
    await using site = new QueueSite({ NATS_URL: endpoint });
    site.addTenant('second');
    await site.start('ingest');
    await site.stop(['ingest']);
    const config = { durable_name: 'relay-intake', ack_policy: 'explicit', max_bytes: 1000 };
    await site.natsApi('CONSUMER.CREATE.QUEUE.relay-intake', { stream_name: `${site.prefix}_INGEST_0`, config });
    await site.start('ingest', 'relay', 'fold-worker');
    await until(async () => (await site.warnings()).length > 0);
    expect(await site.post(withIds('a', 1))).toMatchObject({ status: 503 });
    expect(await site.post(withIds('a', 1), 'second')).toMatchObject({ status: 200, succeeded: 1 });
    const stdout = expect.stringMatching(/tenant 0 is not served.*max_bytes is 1000/);
    expect(await site.tidemark('status')).toMatchObject({ code: 0, stdout });
  },
  MS_MAX,
);
