import { DatabaseSync } from 'node:sqlite';
import { current } from '../testing/release.ts';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { flipBitOfPack } from './damaged-pack.ts';

const like = expect.stringContaining;
let servers: Servers;
let site: Deployment;

jest.setTimeout(600_000);
beforeAll(async () => {
  [servers] = await Promise.all([startServers(), buildServices()]);
  site = new Deployment(servers, current);
  site.set({ TIDEMARK_DATA: `${site.folder}/data`, TIDEMARK_TABLES_DIR: `${site.folder}/tables` });
});
afterAll(() => site.remove().finally(servers.stop));

test('FLD-7: a rebuild over a damaged or vanished pack is held back, and each of the three fixes ends that', async () => {
  const invoice = (total: string) => site.run('query', 'calls', total, '--strict', '--json');
  const rebuild = (...flags: string[]) => site.tidemark('fold', 'rebuild', '0.calls', ...flags);
  const whole = { code: 0, stdout: '{"count":600}\n' };
  site.write('tables/0/tables/calls.json', { totals: { usage: { by: [] } } });
  await site.start();
  const body = Array.from({ length: 600 }, (_, nth) => ({ event_id: `e${nth}` }));
  await site.post('ingest', '/v1/ingest?table=calls', { body });
  expect(await invoice('usage')).toMatchObject(whole);
  await site.stop(['fold-worker']);
  const lost = flipBitOfPack(site);
  await site.start(['fold-worker']);

  await rebuild();
  expect(await invoice('usage')).toMatchObject({ ...whole, code: 1, stderr: like(`--accept held-rebuild=${lost}`) });
  const { stdout, stderr } = await site.run('status');
  expect(stdout + stderr).toContain(`held back, because it cannot read ${lost} of the ops`);
  expect(stdout + stderr).not.toContain('has not moved');
  await rebuild('--cancel');
  expect(await invoice('usage')).toMatchObject(whole);

  await site.tidemark('table', 'total', 'calls', 'added');
  await untilPasses(async () => expect(await invoice('added')).toMatchObject({ code: 1, stderr: like('held back') }));
  await rebuild('--accept-loss');
  const lacking = { code: 1, stdout: `{"count":${600 - lost}}\n`, stderr: like(`--accept unreadable-ops=${lost}`) };
  expect(await invoice('usage')).toMatchObject(lacking);

  flipBitOfPack(site);
  await rebuild();
  expect(await invoice('added')).toMatchObject(whole);

  using log = new DatabaseSync(`${site.folder}/data/relay.sqlite`, { timeout: 30_000 });
  const first = `stream_id = '0.calls' AND seq = (SELECT min(seq) FROM stream_rows WHERE pack_ops > 0)`;
  log.exec(`CREATE TEMP TABLE copy AS SELECT * FROM stream_rows WHERE ${first}`);
  log.exec(`DELETE FROM stream_rows WHERE ${first}`);
  await rebuild();
  // The row has one op of its own beside those of its pack.
  expect(await invoice('usage')).toMatchObject({ ...whole, code: 1, stderr: like(`held-rebuild=${lost + 1}`) });
  log.exec('INSERT INTO stream_rows SELECT * FROM copy');
  await rebuild();
  expect(await invoice('usage')).toMatchObject(whole);
});
