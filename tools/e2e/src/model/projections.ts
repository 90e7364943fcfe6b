// The usual actions, while the fold-worker has projections. Their states list what they have taken, so they show an
// entry that is lost, repeated or misplaced.
import { strict as assert } from 'node:assert';
import { isDeepStrictEqual } from 'node:util';
import { type Deployment, untilPasses } from '../testing/deployment.ts';
import { roleKey } from '@tidemark/tools-services';
import { ACTIONS, type Action } from './actions.ts';
import { check, checkHealth, same } from './check.ts';
import { Emitted, emitOf } from './emitted.ts';
import { type Entry, type Model, STREAMS, countedSales, entriesOf, fileOf, has, shownOf } from './model.ts';

/** One version of the module in FOLD_REDUCERS. */
interface Module {
  /** Each state begins with it. */
  readonly version: number;
  /** The fold of the sales throws at this amount. */
  readonly failsAt: number | null;
}

const FIRST_MODULE: Module = { version: 1, failsAt: null };
const modules = new WeakMap<Model, Module>();
const moduleOf = (model: Model): Module => modules.get(model) ?? FIRST_MODULE;

const emitted = new WeakMap<Model, Emitted>();
const emittedOf = (model: Model): Emitted => emitted.get(model) ?? emitted.set(model, new Emitted()).get(model)!;

/** A sale with a multiple of this amount deletes its customer's state. */
const CLOSING = 7;

const salesProjectionsOf = ({ version, failsAt }: Module): string => `
  { kind: "history", table: "sales", key: ({ data }) => data.customer,
    fold(state, { data }) {
      if (data.amount === ${failsAt}) throw new Error("refused");
      return data.amount % ${CLOSING} === 0 ? null : [...(state ?? ["v${version}"]), data.amount];
    },
    emit: ${emitOf(version)} },
  { kind: "changed", from: "history", key: ({ data }) => (data.after?.length ?? 0) % 2,
    fold: (state, { data }) => [...(state ?? []), data.key] },`;

/** The refusal of a split table advises to use another table, so the projections of the sales are then given up. */
const sourceOf = (model: Model): string => `export default { projections: [${
  model.isSplit ? '' : salesProjectionsOf(moduleOf(model))
}
  { kind: "memo", domain: "notes", key: () => "all",
    fold: (state, { data }) => [...(state ?? []), data.amount] },
] };`;

export function writeModule(model: Model, site: Deployment): void {
  site.set({ FOLD_REDUCERS: site.write('module.mjs', sourceOf(model)) });
  site.ownEnv['fold-worker'] = { AWS_ACCESS_KEY_ID: roleKey(['FoldWorker', 'FoldWorkerEmit']) };
  emittedOf(model).deploy(moduleOf(model).version);
}

async function deployModule(model: Model, site: Deployment): Promise<void> {
  await site.stop(['fold-worker']);
  writeModule(model, site);
  await site.start(['fold-worker']);
}

/** Without this, new states cannot be computed. */
const hasAllOps = (model: Model): boolean => STREAMS.every((name) => !has(model, name, 'deleted'));

export const PROJECTION_ACTIONS: Readonly<Record<string, Action>> = {
  ...ACTIONS,
  // A split ends the projections of the sales for good, so it is rarer here.
  split: {
    isPossible: (model) => !model.isSplit && hasAllOps(model),
    async run(model, site, pick) {
      await ACTIONS.split!.run(model, site, pick);
      await check(model, site);
      await assert.rejects(readStates(site, '0.sales', 'history'), /: 409 .*(order|ordered)/, 'a split table');
      // Until then they pause at the events that were under way, and retention keeps those.
      await deployModule(model, site);
    },
  },
  upgrade: { ...ACTIONS.upgrade!, weight: 8 },
  'back up': {
    ...ACTIONS['back up']!,
    run(model, site, pick) {
      emittedOf(model).backUp();
      return ACTIONS['back up']!.run(model, site, pick);
    },
  },
  restore: {
    ...ACTIONS.restore!,
    run(model, site, pick) {
      emittedOf(model).restore(entriesOf(model.backup!, '0.sales'));
      return ACTIONS.restore!.run(model, site, pick);
    },
  },
  'edit the projections': {
    weight: 3,
    isConcurrent: true,
    isPossible: hasAllOps,
    async run(model, site, pick) {
      const amounts = entriesOf(model, '0.sales').map(({ amount }) => amount);
      const failsAt = pick([null, model.serial + 2, pick([model.serial + 1, ...amounts])]);
      modules.set(model, nextModule(model, failsAt));
      await deployModule(model, site);
    },
  },
};

/** Returns an edit of the module, or the first one again, as in a rollback. */
function nextModule(model: Model, failsAt: number | null): Module {
  const version = moduleOf(model).version + 1;
  return failsAt === null && version > 2 ? FIRST_MODULE : { version, failsAt };
}

type States = Record<string, unknown[]>;

interface Expected {
  readonly history: States;
  readonly changed: States;
  /** The entry at which a key of `history` has failed. */
  readonly failed: Entry | undefined;
}

function foldSales(model: Model): Expected {
  const { version, failsAt } = moduleOf(model);
  const history: States = {};
  const changed: States = {};
  let failed: Entry | undefined;
  for (const entry of countedSales(model)) {
    const { customer, amount } = entry;
    if (amount === failsAt) failed = entry;
    const ends = customer === failed?.customer || amount % CLOSING === 0;
    const isChange = customer !== failed?.customer && (!ends || customer in history);
    if (ends) delete history[customer];
    else history[customer] = [...(history[customer] ?? [`v${version}`]), amount];
    const parity = (history[customer]?.length ?? 0) % 2;
    if (isChange) changed[parity] = [...(changed[parity] ?? []), customer];
  }
  return { history, changed, failed };
}

export async function checkProjections(model: Model, site: Deployment): Promise<void> {
  await check(model, site);
  const notes = entriesOf(model, 'notes').map(({ amount }) => amount);
  await untilPasses(() => assertCurrent(site, 'notes', 'memo'));
  await checkKind(site, 'notes', 'memo', notes.length > 0 ? { all: notes } : {});
  if (model.isSplit) return untilPasses(() => checkKind(site, '0.sales', 'history', {}));
  if (!isDeepStrictEqual(shownOf(model).voids, fileOf(model).voids))
    return untilPasses(() => assert.rejects(readStates(site, '0.sales', 'history'), /: 409 .*void.* ops were deleted/));
  await untilPasses(() => assertCurrent(site, '0.sales', 'history'));
  const { history, changed, failed } = foldSales(model);
  await checkKind(site, '0.sales', 'history', history, failed && { key: failed.customer, event: failed.event_id });
  await checkKind(site, '0.sales', 'changed', changed, failed && { key: null, event: failed.event_id });
  await emittedOf(model).check(model, site, failed, ({ amount }) => amount % CLOSING !== 0);
}

/** Until a rebuild has ended, readers get the states of the earlier module, with a warning. */
async function assertCurrent(site: Deployment, stream: string, kind: string): Promise<void> {
  const { warning } = await site.get('fold-worker', `/v1/streams/${stream}/documents/${kind}?failed=skip`);
  assert.doesNotMatch(warning ?? '', /until the rebuild has ended/);
}

interface Failure {
  readonly key: string | null;
  readonly event: string;
}

async function checkKind(
  site: Deployment,
  stream: string,
  kind: string,
  states: States,
  failure?: Failure,
): Promise<void> {
  if (failure !== undefined) {
    const refusal = new RegExp(`: 409 .*${failure.event}.*refused at module.mjs`);
    await assert.rejects(readStates(site, stream, kind), refusal, `${kind}, which has failed`);
  }
  const found = await readStates(site, stream, kind, failure && '&failed=skip');
  same(found, { states, failures: failure ? [failure] : [] }, `the projection ${kind}`);
}

interface Page {
  readonly documents: { id: string; fields: { body: unknown[] } }[];
  readonly next: string | null;
  readonly failed?: Failure[];
}

async function readStates(site: Deployment, stream: string, kind: string, query = ''): Promise<object> {
  const states: States = {};
  const failures: Failure[] = [];
  for (let after: string | null = ''; after !== null;) {
    const page: Page = await site.get<Page>(
      'fold-worker',
      `/v1/streams/${stream}/documents/${kind}?after=${after}${query}`,
    );
    for (const { id, fields } of page.documents) states[id] = fields.body;
    for (const { key, event } of page.failed ?? []) failures.push({ key, event });
    after = page.next;
  }
  return { states, failures };
}

export async function finishProjections(model: Model, site: Deployment): Promise<void> {
  await checkProjections(model, site);
  // Doctor would warn of the flawed events that came with the posts.
  if (model.strays.splice(0).length > 0) await site.tidemark('erase', 'calls', '--yes');
  if (model.isSplit || foldSales(model).failed === undefined) await checkHealth(model, site);
  else assert.match((await site.run('status')).stdout, /projections? (changed, )?history.* ha(s|ve) failed/);
  if (hasAllOps(model)) await site.tidemark('log', 'verify', '--views');
}
