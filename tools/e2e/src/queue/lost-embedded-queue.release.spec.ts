import { cpSync, rmSync } from 'node:fs';
import path from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { buildServices } from '../testing/service-process.ts';
import { QueueSite, expectErasedAfter, expectNewEventsAfter, expectRepeatsAfterCopy, withIds } from './queue-site.ts';

const MS_MAX = 120_000;

beforeAll(buildServices, MS_MAX);

test(
  'BRK-10: repeats are stored after an older queue file was put beside newer ids',
  async () => {
    await using site = new QueueSite();
    const [queue, copy] = [path.join(site.folder, 'queue'), path.join(site.folder, 'copy')];
    await expectRepeatsAfterCopy(site, async () => {
      cpSync(queue, copy, { recursive: true });
      return async () => {
        rmSync(queue, { recursive: true });
        cpSync(copy, queue, { recursive: true });
      };
    });
  },
  MS_MAX,
);

test(
  'BRK-10: a restore beside newer ids is no loss, although ingest starts before the relay',
  async () => {
    await using site = new QueueSite();
    const backup = path.join(site.folder, 'backup');
    await site.start('ingest', 'relay', 'fold-worker');
    await site.post(withIds('a', 1));
    // A restore cannot verify a log without streams, so the event must have left the queue.
    expect(await site.stored()).toHaveLength(1);
    expect(await site.tidemark('backup', backup)).toMatchObject({ code: 0 });
    await site.post(withIds('a', 3));
    await site.stop();
    expect(await site.tidemark('restore', backup, '--replace')).toMatchObject({ code: 0 });
    await site.start('ingest');
    expect(await site.post(withIds('a', 3))).toMatchObject({ status: 200, duplicates: 0 });
    await site.start('relay');
    expect([await site.stored(), await site.warnings()]).toEqual([withIds('a', 3), []]);
  },
  MS_MAX,
);

test(
  'ERA-1, ERA-4: erased events leave the queue file, and do not return with a new consumer',
  async () => {
    await using site = new QueueSite();
    await expectErasedAfter(site, async () => {
      using db = new DatabaseSync(path.join(site.folder, 'queue', 'queue.sqlite'), { timeout: MS_MAX });
      expect(db.prepare('SELECT * FROM messages').all()).toHaveLength(0);
      db.exec('DELETE FROM consumers');
    });
  },
  MS_MAX,
);

test(
  'BRK-9: new events without an id are stored once after the embedded queue went back to a copy',
  async () => {
    await using site = new QueueSite();
    const replace = async (from: string, to: string): Promise<void> => {
      await site.stop();
      rmSync(path.join(site.folder, to), { recursive: true, force: true });
      cpSync(path.join(site.folder, from), path.join(site.folder, to), { recursive: true });
      await site.start('ingest', 'relay', 'fold-worker');
    };
    await expectNewEventsAfter(site, () => replace('queue', 'copy').then(() => () => replace('copy', 'queue')));
  },
  MS_MAX,
);
