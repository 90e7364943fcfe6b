import { ACCOUNT, LENGTH } from '../testing/projections.ts';
import { loadReducers } from './load.ts';

const load = (exported: unknown) =>
  loadReducers('m.ts', { readText: async () => '', importModule: async () => ({ exported, digest: 'a' }) });
const changed = (members: object) => ({ projections: [{ ...ACCOUNT, ...members }] });
const emit = () => null;
const REDUCER = { domain: 'bank', revision: 0, kinds: ['acc*'], reduce: () => ({ kind: 'not_folded' }) };

test.each<[unknown, string]>([
  [[ACCOUNT], '/: expected an object as the default export'],
  [ACCOUNT, '/: expected a list around the projection'],
  [{ projection: [ACCOUNT] }, '/projection: unknown key'],
  [{ projections: ACCOUNT }, '/projections: expected an array'],
  [{ projections: [undefined] }, '/projections/0: expected an object'],
  [changed({ kind: '(failed) a' }), '/projections/0/kind: expected a letter'],
  [changed({ kind: 'events' }), '/projections/0/kind: the records of a table have this kind'],
  [changed({ revision: '1' }), '/projections/0/revision: expected an integer'],
  [changed({ table: undefined }), '/projections/0: expected one of table, domain, from'],
  [changed({ domain: 'bank' }), '/projections/0: expected one of table, domain, from'],
  [changed({ table: '0.events' }), '/projections/0/table: expected the name of a table, without its tenant'],
  [changed({ table: undefined, domain: 'event' }), '/projections/0/domain: these ops are the events of tables'],
  [changed({ reduce: () => 1 }), '/projections/0/reduce: unknown key'],
  [changed({ key: 'account' }), '/projections/0/key: expected a function'],
  [changed({ fold: async () => 1 }), '/projections/0/fold: expected a function that is neither async'],
  [changed({ keepsState: 1 }), '/projections/0/keepsState: expected true or false'],
  [changed({ emit: async () => null }), '/projections/0/emit: expected a function that is neither async'],
  [changed({ table: undefined, domain: 'bank', emit }), '/projections/0/emit: only a projection with "table"'],
  [{ projections: [ACCOUNT, { ...LENGTH, emit }] }, '/projections/1/emit: only a projection with "table"'],
  [changed({ table: 'account_emitted', emit }), '/projections/0/table: a projection emits to this table'],
  [
    {
      projections: [
        { ...ACCOUNT, emit },
        { ...ACCOUNT, kind: 'account_emitted' },
      ],
    },
    '/projections/1/kind: emitted records have this kind',
  ],
  [{ projections: [ACCOUNT, ACCOUNT] }, '/projections/1: another projection has this kind: keep only one'],
  [{ projections: [LENGTH] }, '/projections/0/from: no projection has this kind'],
  [
    { projections: [ACCOUNT, LENGTH, { ...LENGTH, kind: 'b', from: 'length' }] },
    '/projections/2/from: that projection has',
  ],
  [
    { projections: [ACCOUNT], reducers: [REDUCER] },
    '/projections/0/kind: the reducer of the domain bank has this kind',
  ],
])('OPS-2: a malformed module is refused with its file and mistake (%#)', async (exported, problem) => {
  await expect(load(exported)).rejects.toMatchObject({
    code: 'misconfigured',
    message: expect.stringContaining(`m.ts: ${problem}`),
  });
});
