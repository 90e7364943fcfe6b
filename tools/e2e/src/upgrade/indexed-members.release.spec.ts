/**
 * `indexed` of a table's file takes effect in a running fold-worker, for records that the last release folds before and
 * after.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { connectFold, connectRelay, writer } from '@tidemark/libs-client/plain';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { buildRelease, current } from '../testing/release.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const CASE_MS = 600_000;
const STREAM = '0.rides';
/** More than one page passes without an index. */
const OTHERS = 5100;

let released: string;
let folder: string;
const services: ServiceProcess[] = [];

beforeAll(async () => {
  [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
}, CASE_MS);
beforeEach(() => void (folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-indexed-'))));
afterEach(async () => {
  await Promise.all(services.splice(0).map((service) => service.destroy()));
  rmSync(folder, { recursive: true });
});

async function start(name: 'relay' | 'fold-worker', env: NodeJS.ProcessEnv, from: string) {
  const places = { TIDEMARK_DATA: folder, RELAY_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
  const service = new ServiceProcess(name, { ...places, ...env }, [], from);
  services.push(service);
  return { service, url: (await service.listening()).url };
}

/** Lets the last release alone fold these rides, each an id and a customer. */
async function foldByRelease(relayUrl: string, stores: NodeJS.ProcessEnv, rides: readonly [string, string][]) {
  const { service, url } = await start('fold-worker', stores, released);
  const me = writer({ domain: 'event' });
  for (const [id, customer] of rides) me.set('rides', id, 'body', { who: { customer } });
  const { highestSeq } = await me.push(connectRelay({ url: relayUrl }), STREAM);
  await connectFold({ url }).documents(STREAM, 'rides', { minSeq: highestSeq, limit: 1 });
  expect(await service.stop()).toMatchObject({ code: 0 });
}

const where = { '/who/customer': 'Bo' };

async function firstPage(url: string): Promise<string[]> {
  const answer = await fetch(
    `${url}/v1/streams/${STREAM}/documents/rides?where=${encodeURIComponent(JSON.stringify(where))}`,
  );
  const { documents } = (await answer.json()) as { documents: { id: string }[] };
  return documents.map(({ id }) => id);
}

async function runOn(stores: NodeJS.ProcessEnv): Promise<void> {
  const settings = path.join(folder, 'settings');
  const tables = path.join(settings, '0', 'tables');
  mkdirSync(tables, { recursive: true });
  const withTables = { ...stores, TIDEMARK_TABLES_DIR: settings };
  const relay = await start('relay', {}, current);
  const others = Array.from({ length: OTHERS }, (_, nth): [string, string] => [`a${nth}`, 'Al']);
  await foldByRelease(relay.url, stores, [...others, ['y', 'Bo']]);

  const first = await start('fold-worker', withTables, current);
  expect(await firstPage(first.url)).toEqual([]);
  expect(await connectFold({ url: first.url }).documents(STREAM, 'rides', { where })).toMatchObject({
    documents: [{ id: 'y' }],
  });
  writeFileSync(path.join(tables, 'rides.json'), JSON.stringify({ indexed: Object.keys(where) }));
  await first.service.logs(({ message }) => message === 'indexes are ready');
  expect(await firstPage(first.url)).toEqual(['y']);
  expect(await first.service.stop()).toMatchObject({ code: 0 });

  await foldByRelease(relay.url, withTables, [['z', 'Bo']]);
  const second = await start('fold-worker', withTables, current);
  expect(await firstPage(second.url)).toEqual(['y', 'z']);
}

const TITLE = 'FLD-8: a member is indexed while the fold-worker runs, also in what the last release folds';

test(`${TITLE}: SQLite`, () => runOn({}), CASE_MS);

serverTests('postgres')(
  `${TITLE}: Postgres`,
  ({ endpoint }) => runOn({ FOLD_VIEWS: 'postgres', DATABASE_URL: endpoint }),
  CASE_MS,
);
