import { emittedTable } from '@tidemark/wire';
import type { Projection } from '../projections/projection.ts';
import type { Spot } from '../reducers/declaration.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { type Reducer, ownsKind } from '../reducers/reducer.ts';

/** Each mark names all of them. */
const PROJECTIONS_MAX = 100;

/** Returns the projections that a module exports. Throws `misconfigured` with the place of the first mistake. */
export function checkedProjections(list: Spot, reducers: readonly Reducer[]): Projection[] {
  const spots = list.items();
  if (spots.length > PROJECTIONS_MAX) list.fail(`expected at most ${PROJECTIONS_MAX} projections`);
  const all = spots.map(checkedProjection);
  const emitted = all.filter(({ emit }) => emit !== undefined).map(({ kind }) => emittedTable(kind));
  for (const [at, { kind, table, from }] of all.entries()) {
    const spot = spots[at]!;
    if (all.findIndex((other) => other.kind === kind) < at)
      spot.fail('another projection has this kind: keep only one');
    if (all.some((other) => other.table === kind))
      spot.below('kind', kind).fail('the records of a table have this kind: choose another');
    const owner = reducers.find((reducer) => ownsKind(reducer, kind));
    if (owner) spot.below('kind', kind).fail(`the reducer of the domain ${owner.domain} has this kind: choose another`);
    if (emitted.includes(kind)) spot.below('kind', kind).fail('emitted records have this kind: choose another');
    if (table !== undefined && emitted.includes(table))
      spot.below('table', table).fail('a projection emits to this table, so folding it could make a loop');
    if (from === undefined) continue;
    const source = all.find((other) => other.kind === from);
    if (source === undefined) spot.below('from', from).fail('no projection has this kind');
    if (source?.from !== undefined)
      spot.below('from', from).fail('that projection has "from" too, and so cannot be followed');
  }
  return all;
}

function checkedProjection(spot: Spot): Projection {
  const members = spot.members(['kind', 'key', 'fold'], ['revision', 'table', 'domain', 'from', 'keepsState', 'emit']);
  const { kind, revision, key, fold, table, domain, from, keepsState, emit } = members;
  if (!/^[a-z][\w-]{0,63}$/i.test(kind.text())) kind.fail('expected a letter, and up to 63 letters, digits, _ and -');
  if (revision?.value !== undefined) revision.integer(0);
  const sources = [table, domain, from].filter((source) => source?.value !== undefined);
  if (sources.length !== 1) spot.fail('expected one of table, domain, from');
  sources[0]!.filledText();
  if (/^0\./.test(String(table?.value))) table!.fail('expected the name of a table, without its tenant');
  if (domain?.value === eventReducer.domain) domain.fail('these ops are the events of tables: use "table" instead');
  if (domain?.value === '*') domain.fail('expected the name of one domain');
  if (keepsState && typeof (keepsState.value ?? false) !== 'boolean') keepsState.fail('expected true or false');
  const emits = emit?.value === undefined ? [] : [emit];
  if (table?.value === undefined) emits[0]?.fail('only a projection with "table" can emit');
  for (const code of [key, fold, ...emits])
    if (Object.prototype.toString.call(code.value) !== '[object Function]')
      code.fail('expected a function that is neither async nor a generator');
  return spot.value as Projection;
}
