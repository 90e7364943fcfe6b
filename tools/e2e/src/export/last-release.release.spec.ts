import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { FOURTH_RELEASE, LAST_RELEASE, type Release } from '@tidemark/tools-services';
import { Launcher } from '../testing/launcher.ts';
import { buildRelease } from '../testing/release.ts';
import { ExportSite } from './export-site.ts';

jest.setTimeout(300_000);

let at: ExportSite;
beforeAll(async () => void (at = await ExportSite.start({ calls: {} })));
afterAll(() => at.remove());

async function runReleased(release: Release, ...args: string[]): Promise<string> {
  const app = JSON.stringify(path.join(await buildRelease(release), 'dist/apps/cli/app.js'));
  writeFileSync(at.path('released.mjs'), `process.exit(await (await import(${app})).main(process.argv.slice(2)))`);
  const command = [process.execPath, 'released.mjs'] as const;
  const ended = await new Launcher(at, args, { command, cwd: at.folder }).ended;
  expect(ended).toMatchObject({ code: 0 });
  return ended.stdout;
}

test('this build continues the folder of a killed export of 0.3.0, and the last release continues after it', async () => {
  const file = (seq: number) => `000000000000000000${seq}.parquet`;
  const record = '{"cost":0.0016150000000000001}';
  await at.post('calls', [record]);
  await runReleased(FOURTH_RELEASE, 'export', 'calls', 'lake', '--columns', 'cost:decimal');
  const first = readFileSync(at.path(`lake/0.calls/${file(1)}`));
  for (const seq of [1, 2]) writeFileSync(at.path(`lake/0.calls/${file(seq)}.0123456789abcdef.unfinished`), first);

  await at.post('calls', [record]);
  expect((await at.ok('export calls lake --strict')).stderr).toMatch(
    /^.*rounded.*\nwarning: .*cost \(1\).*new place.*\n$/,
  );
  expect(at.files('lake')).toEqual(['0.calls']);
  expect(at.files('lake/0.calls')).toEqual([file(1), file(2)]);
  expect(readFileSync(at.path(`lake/0.calls/${file(1)}`))).toEqual(first);

  await at.post('calls', ['{"cost":1}']);
  expect(await runReleased(LAST_RELEASE, 'export', 'calls', 'lake')).toContain('added 1 events; total: 3');
  expect(await at.read('lake/0.calls', `COLUMNS('^[^_]')`)).toEqual([
    [null],
    ['0.001615000000000000'],
    ['1.000000000000000000'],
  ]);
});
