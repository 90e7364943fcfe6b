import { globSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { eagerRetention, killLoop, tidemarkLog } from '../testing/lifetime-drill.ts';
import { sqlitePlace } from '../testing/lifetime-places.ts';
import { buildServices } from '../testing/service-process.ts';

const TEST_MS = 600_000;
beforeAll(buildServices, 120_000);

const saying = (text: string) => expect.stringContaining(text);
const change = (env: NodeJS.ProcessEnv, file: string, sql: string) =>
  sqlitePlace(path.join(env.TIDEMARK_DATA!, file)).sql(sql);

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
