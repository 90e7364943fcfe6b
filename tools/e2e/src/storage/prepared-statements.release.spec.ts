import { readFileSync } from 'node:fs';
import { Deployment } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

const ROUNDS = 20;
/** The hook runs this statement itself, to show that it notices compilations. */
const CONTROL = 'SELECT 1 LIMIT ?';

/**
 * Lists the statements that are prepared in every round, or that run in every round and are compiled at each call.
 * better-sqlite3 builds a row function after each compilation. EXPLAIN has rows even for a write, and changes nothing.
 */
const HOOK = `
  let compilations = 0;
  globalThis.Function = new Proxy(Function, { apply: (build, _, args) => (compilations++, build(...args)) });
  const Database = require(require.resolve('better-sqlite3', { paths: [${JSON.stringify(root)}] }));
  const control = new Database(':memory:').prepare('${CONTROL}');
  const report = (text) => require('node:fs').appendFileSync(__dirname + '/compiled', JSON.stringify(text) + '\\n');

  function whenFrequent(prototype, method, check) {
    const original = prototype[method];
    const calls = new Map();
    prototype[method] = function (...args) {
      const text = this.source ?? args[0];
      calls.set(text, (calls.get(text) ?? 0) + 1);
      if (calls.get(text) === ${ROUNDS} && /^\\s*(SELECT|WITH|INSERT|UPDATE|DELETE)/.test(text)) check(text, this, args);
      return original.apply(this, args);
    };
  }

  whenFrequent(Database.prototype, 'prepare', report);
  for (const method of ['get', 'all', 'iterate', 'run'])
    whenFrequent(Object.getPrototypeOf(control), method, (text, { database }, values) => {
      const explain = database.prepare('EXPLAIN ' + text);
      compilations = 0;
      for (let call = 0; call < 4; call++) explain.get(...values);
      if (compilations > 2) report(text);
    });
  for (let call = 0; call < ${ROUNDS}; call++) control.get(1);`;

const OP = {
  envelope_version: 1,
  site: 1,
  target_kind: 'task',
  target_id: 'a',
  field: 'title',
  op_type: 'set',
  value: 'Rye',
  author: '',
  wall_clock: '',
};

test('SQLite compiles no statement again for each event, push, pull or document read', async () => {
  await buildServices();
  await using site = new Deployment(null, root);
  site.set({
    TIDEMARK_DATA: site.path('data'),
    TIDEMARK_TABLES_DIR: site.path('tables'),
    // Unlike a flag, this also reaches the thread that writes the log.
    NODE_OPTIONS: `--require=${JSON.stringify(site.write('hook.cjs', HOOK))}`,
  });
  site.saveTable('jobs', { indexed: ['customer', 'price'], totals: { usage: { by: ['customer'], sum: ['price'] } } });
  await site.start();

  let events = 0;
  const nextEvent = () => ({ event_id: `e${++events}`, customer: 'acme', price: 1 });
  for (let round = 1; round <= ROUNDS; round++) {
    // Twenty events are stored as a pack.
    for (const length of [1, 20]) {
      await site.post('ingest', '/v1/ingest?table=jobs', { body: Array.from({ length }, nextEvent) });
      await site.get('fold-worker', `/v1/streams/0.jobs/documents/usage?min_seq=${events}&wait=55`);
    }
    await site.post('relay', '/streams/app/ops', { body: { ops: [{ ...OP, op_id: `o${round}`, lamport: round }] } });
    for (const stream of ['app', '0.jobs']) await site.get('relay', `/streams/${stream}/ops`);
    await site.get('fold-worker', `/v1/streams/app/documents/task/a?min_op=o${round}&wait=55`);
    for (const query of ['after=e1', 'where={"customer":"acme"}', 'where={"customer":"acme","price":{"gte":1}}'])
      await site.get('fold-worker', `/v1/streams/0.jobs/documents/jobs?${query}`);
  }

  const compiled = new Set(readFileSync(site.path('compiled'), 'utf8').trim().split('\n'));
  expect([...compiled]).toEqual([JSON.stringify(CONTROL)]);
}, 300_000);
