import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';
import { MeteredSite, range, usageOf } from './metered-site.ts';

jest.setTimeout(300_000);
beforeAll(buildServices);

test("the manual's commands undo the erasure of a split table", async () => {
  await using site = new MeteredSite();
  site.define('rides');
  await site.start();
  await site.send(range(0, 30), 'rides');
  await site.stop(['ingest']);
  site.define('rides', { partitions: 2 });
  await site.start(['ingest']);
  await site.send(range(30, 80), 'rides');
  await site.usage('rides');
  await site.tidemark('backup', 'monday');
  await site.tidemark('erase', 'rides', '--yes');
  expect(await site.usage('rides')).toMatchObject({ count: 0 });

  await using copy = new MeteredSite();
  await copy.tidemark('restore', path.join(site.folder, 'monday'), '--leave-archive');
  await copy.start(['relay']);
  const script = readFileSync(path.join(root, 'docs/examples/undo-erasure.sh'), 'utf8')
    .replaceAll('127.0.0.1:9001', copy.env.RELAY_ADDR!)
    .replaceAll('127.0.0.1:8787', site.env.RELAY_ADDR!)
    .replaceAll('tidemark ', '"$NODE" tidemark.mjs ');
  const env = { PATH: process.env.PATH, HOME: copy.folder, NODE: process.execPath };
  await promisify(execFile)('sh', ['-ec', script], { cwd: copy.folder, env });
  expect(await site.usage('rides')).toEqual(usageOf(range(0, 80)));

  await site.send(range(0, 90), 'rides');
  expect(await site.usage('rides')).toEqual(usageOf(range(0, 90)));
  await site.tidemark('log', 'verify', '0.rides');
});
