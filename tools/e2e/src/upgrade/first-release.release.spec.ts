/** The services of the first release are locked out of a cut log. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { FIRST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { newFolder } from '../testing/lifetime-places.ts';
import { pushOf } from '../testing/monitored-services.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { start } from './start-build.ts';
import { onPostgres } from './own-database.ts';

const CASE_MS = 180_000;
let released: string;
const postgresTest = serverTests('postgres');

beforeAll(async () => {
  released = await buildRelease(FIRST_RELEASE);
  await buildServices();
}, CASE_MS);

describe('a cut', () => {
  async function cutBeside(stores: NodeJS.ProcessEnv, waits: boolean): Promise<void> {
    const old = await start(released, 'relay', stores);
    for (const id of 'abc') await old.ask('/streams/s/ops', pushOf(id));
    const RELAY_RETENTION_FILE = path.join(newFolder(), 'retention.json');
    writeFileSync(RELAY_RETENTION_FILE, '{"rules":[{"streams":["*"],"age":"1s"}]}');
    const retention = { TIDEMARK_ARCHIVE: `file://${newFolder()}`, RELAY_RETENTION_FILE, RELAY_RETENTION_SECS: '1' };
    const relay = await start(current, 'relay', { ...stores, ...retention });
    if (waits) {
      await relay.service.logs(({ reason }) => /version 0\.1\.0 is connected.*upgrade or stop/.test(String(reason)));
      expect(await old.idsIn('s')).toEqual([...'abc']);
      await old.service.stop();
    }
    await until(async () => /^tidemark_retention_cut_total\S* 2$/m.test(await relay.ask('/metrics')));
    expect(await relay.idsIn('s')).toEqual([...'abc']);
    if (!waits) {
      const answers = [await fetch(`${old.url}/streams/s/ops`), await fetch(`${old.url}/streams/s/ops`, pushOf('x'))];
      expect(answers.map(({ status }) => status)).toEqual([500, 500]);
    }
    await relay.ask('/streams/s/ops', pushOf('d'));
    expect(await relay.idsIn('s')).toEqual([...'abcd']);
    await expect(start(released, 'relay', stores)).rejects.toThrow(/format/);
    await expect(start(released, 'fold-worker', stores)).rejects.toThrow(/format/);
  }

  test(
    'LIF-22: on SQLite locks the first release out, also one that runs',
    () => cutBeside({ TIDEMARK_DATA: newFolder() }, false),
    CASE_MS,
  );
  postgresTest(
    'LIF-22: on Postgres is refused while the first release runs, and locks it out afterwards',
    async ({ endpoint }) => cutBeside(await onPostgres(endpoint), true),
    CASE_MS,
  );
});
