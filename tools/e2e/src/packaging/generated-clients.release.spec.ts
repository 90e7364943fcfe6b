import path from 'node:path';
import { Application, onDemand } from '../testing/application.ts';
import { root } from '../testing/root.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const own = (file: string) => path.join(root, 'node_modules', file);
const APIS = ['relay', 'ingest', 'fold'] as const;

let application: Application;
beforeAll(async () => {
  application = new Application();
  await buildServices();
}, 120_000);
afterAll(() => application.remove());

/** Numbers ops as their descriptions say. */
const NUMBERED = `
const lamport = Math.max(0, Date.now()) + 1;
const site = 1 + Math.floor(Math.random() * (2 ** 53 - 1));
const op: Op = {
  envelope_version: 1, op_id: crypto.randomUUID(), lamport, site, domain: 'todo', target_kind: 'item', target_id: 'flour',
  field: 'title', op_type: 'set', value: 'Order 2 kg', author: '', wall_clock: '',
};`;

const WITH_CLIENTS = `
import { createClient as createFold } from './fold/client/index.js';
import { readDocument } from './fold/index.js';
import { createClient as createIngest } from './ingest/client/index.js';
import { ingest } from './ingest/index.js';
import { createClient as createRelay } from './relay/client/index.js';
import { type Op, pull, push } from './relay/index.js';
${NUMBERED}
declare const process: { argv: string[] };
const [relayUrl, ingestUrl, foldUrl] = process.argv.slice(2) as [string, string, string];
const relay = createRelay({ baseUrl: relayUrl });
const options = { throwOnError: true, path: { stream: 'groceries' } } as const;
const pushed = await push({ ...options, client: relay, body: { ops: [op] } });
const { ops, next } = (await pull({ ...options, client: relay })).data;
const fold = createFold({ baseUrl: foldUrl });
const document = { stream: 'groceries', kind: 'item', id: 'flour' };
const read = await readDocument({ client: fold, throwOnError: true, path: document, query: { min_seq: next, wait: 30 } });
const taken = await ingest({ client: createIngest({ baseUrl: ingestUrl }), throwOnError: true, query: { table: 'events' }, body: { event_id: 'a' } });
const same = ops[0]?.lamport === lamport && ops[0].site === site && read.data.versions['title']?.site === site;
console.log(JSON.stringify([pushed.data.appended, same, read.data.fields, taken.data]));
`;

const WITH_TYPES = `
import type { components as Fold, paths as FoldPaths } from './fold.js';
import type { paths as IngestPaths } from './ingest.js';
import type { components, paths } from './relay.js';
type Op = components['schemas']['Op'];
${NUMBERED}
type Push = paths['/streams/{stream}/ops']['post'];
export const body: Push['requestBody']['content']['application/json'] = { ops: [op] };
export const appended = (answer: Push['responses'][200]['content']['application/json']): number => answer.appended;
export const fields = (document: Fold['schemas']['FoldedDocument']): unknown => document.fields['title'];
export type Documents = FoldPaths['/v1/streams/{stream}/documents/{kind}']['get'];
export type Events = IngestPaths['/v1/ingest']['post'];
`;

async function checkTypes(file: string): Promise<void> {
  const flags = ['--strict', '--noEmit', '--target', 'es2022', '--module', 'esnext', '--moduleResolution', 'bundler'];
  await application.run(
    process.execPath,
    own('typescript/bin/tsc'),
    ...flags,
    '--lib',
    'es2022,dom,dom.iterable',
    file,
  );
}

test('openapi-typescript makes types of each API, and an op that is numbered as described has the right one', async () => {
  const generator = path.join(await onDemand('openapi-typescript'), 'openapi-typescript/bin/cli.js');
  for (const api of APIS)
    await application.run(
      process.execPath,
      generator,
      `${root}/docs/protocol/${api}.openapi.json`,
      '-o',
      `${api}.d.ts`,
    );
  application.write('types.ts', WITH_TYPES);
  await checkTypes('types.ts');
}, 300_000);

test('clients that @hey-api/openapi-ts makes push, pull, post events and read documents without losing a digit', async () => {
  const generator = path.join(await onDemand('@hey-api/openapi-ts', 'typescript'), '@hey-api/openapi-ts/bin/run.js');
  for (const api of APIS)
    await application.run(
      process.execPath,
      generator,
      '-i',
      `${root}/docs/protocol/${api}.openapi.json`,
      '-o',
      `made/${api}`,
    );
  application.write('made/program.ts', WITH_CLIENTS);
  await checkTypes('made/program.ts');
  await application.run(process.execPath, own('rolldown/bin/cli.mjs'), 'made/program.ts', '-o', 'program.mjs');

  const data = { TIDEMARK_DATA: path.join(application.folder, 'data') };
  const env = { ...data, RELAY_ADDR: '127.0.0.1:0', INGEST_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
  const services = (['relay', 'ingest', 'fold-worker'] as const).map((name) => new ServiceProcess(name, env));
  try {
    const urls = (await Promise.all(services.map((service) => service.listening()))).map(({ url }) => url);
    const printed = await application.run(process.execPath, 'program.mjs', ...urls);
    expect(JSON.parse(printed)).toEqual([1, true, { title: 'Order 2 kg' }, { ok: true }]);
  } finally {
    await Promise.all(services.map((service) => service.destroy()));
  }
}, 300_000);
