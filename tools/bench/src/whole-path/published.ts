import type { Row, Rows, Tables } from '../measure/publish.ts';
import type { Ids } from './events.ts';
import type { DiskCost } from './large.ts';
import type { Figures } from './singles.ts';
import type { Store } from './systems.ts';
import type { Cost } from './turns.ts';

export const SYSTEMS = ['totals', 'documents', 'equal', 'bare'] as const;

/** What a job at full speed runs. */
export interface Selection {
  readonly ids: readonly Ids[];
  readonly systems: readonly (typeof SYSTEMS)[number][];
  readonly events: number | undefined;
}

export interface Result {
  readonly cost: Cost;
  /** For one event. */
  readonly keptBytes: number;
}

/** Each job returns a result for each of its systems, in their order. */
interface Jobs {
  batches(store: Store, selection: Selection): Promise<Result[]>;
  singly(store: Store, selection: Selection): Promise<Result[]>;
  steady(store: Store, rate: number, hasBaselines: boolean, tenants?: number): Promise<Figures[]>;
  large(store: Store): Promise<Record<string, DiskCost>>;
}

export const STEADY_RATE = 200;
/** Below the rate from which the relay drains a queue in batches. */
const LOW_RATE = 30;
const SPREAD_TENANTS = 500;
const SPREAD_RATE = 25;
const STORE_NAMES = { embedded: 'SQLite', postgres: 'Postgres' };
const FULL = { first: 300_000, grown: 1_500_000, ascending: 100_000, singly: 30_000 };
const QUICK = { first: 1000, grown: 12_000, ascending: 1000, singly: 300 };

/** Measures the cases that the manual shows. */
export async function measurePublished(jobs: Jobs, isQuick: boolean): Promise<Tables> {
  const steady = await measureSteady(jobs);
  const rows = await measureFullSpeed(jobs, isQuick ? QUICK : FULL);
  const spread = await measureSpread(jobs, isQuick ? 5 : SPREAD_TENANTS);
  const large = await jobs.large('postgres');
  return { ...steady, 'whole-path': { rows }, spread: { rows: spread }, large: { rows: large } };
}

async function measureFullSpeed({ batches, singly }: Jobs, sizes: typeof FULL): Promise<Rows> {
  const usual = { ids: ['random'], systems: ['totals', 'equal', 'bare'] } as const;
  const [totals, documents, table, bare] = await batches('embedded', {
    ...usual,
    systems: SYSTEMS,
    events: sizes.first,
  });
  const grown = await batches('embedded', { ...usual, systems: ['totals', 'equal'], events: sizes.grown });
  const postgres = await batches('postgres', { ...usual, events: sizes.first });
  const ascending = await batches('embedded', { ...usual, ids: ['ascending'], events: sizes.ascending });
  const singles = await singly('embedded', { ...usual, events: sizes.singly });
  return {
    SQLite: fullSpeedRow(sizes.first, [totals, table, bare]),
    'The last fifth of a longer run': fullSpeedRow(sizes.grown, grown),
    'With documents': fullSpeedRow(sizes.first, [documents, table, bare]),
    Postgres: fullSpeedRow(sizes.first, postgres),
    'Ascending ids': fullSpeedRow(sizes.ascending, ascending),
    '64 writers of single events': fullSpeedRow(sizes.singly, singles),
    'The SQLite table with a total': fullSpeedRow(sizes.first, [table]),
    'The Postgres table with a total': fullSpeedRow(sizes.first, [postgres[1]]),
  };
}

function fullSpeedRow(events: number, [result, table, bare]: readonly (Result | undefined)[]): Row {
  const { cost, keptBytes } = result!;
  const writtenBytes = [...cost.usage.values()].reduce((sum, usage) => sum + usage.writtenBytes, 0);
  return {
    events,
    rate: cost.rate,
    ofTable: table && cost.rateOver(table.cost),
    ofBare: bare && cost.rateOver(bare.cost),
    cpuUs: cost.processorUs,
    writtenKb: writtenBytes / 1000 / cost.events,
    keptBytes,
  };
}

async function measureSteady({ steady }: Jobs): Promise<Tables> {
  const costs: Rows = {};
  const cores: Rows = {};
  for (const store of ['embedded', 'postgres'] as const) {
    const name = STORE_NAMES[store];
    const [ours, table, metered] = await steady(store, STEADY_RATE, true);
    const [atLowRate] = await steady(store, LOW_RATE, false);
    costs[`Tidemark on ${name}`] = steadyRow(ours!);
    costs[`Tidemark on ${name}, through the meter`] = steadyRow(metered!);
    costs[`The ${name} table`] = steadyRow(table!);
    cores[`${name}, ${LOW_RATE}`] = coresRow(atLowRate!, LOW_RATE);
    cores[`${name}, ${STEADY_RATE}`] = coresRow(ours!, STEADY_RATE);
  }
  return { steady: { rows: costs }, cores: { rows: cores } };
}

async function measureSpread({ steady }: Jobs, tenants: number): Promise<Rows> {
  const rows: Rows = {};
  for (const store of ['embedded', 'postgres'] as const) {
    const [figures] = await steady(store, SPREAD_RATE, false, tenants);
    const { cpuUs, transactions, responseMs, totalMs } = steadyRow(figures!);
    const { all: cores } = coresRow(figures!, SPREAD_RATE);
    rows[`${STORE_NAMES[store]}, ${SPREAD_RATE}`] = { cores, cpuUs, transactions, responseMs, totalMs };
  }
  return rows;
}

function steadyRow(figures: Figures): Row {
  return {
    cpuUs: figures.get('CPU, µs'),
    transactions: figures.get('Transactions'),
    syncs: figures.get('Syncs'),
    logBytes: figures.get('Log, bytes'),
    responseMs: figures.get('To the response, ms: p50'),
    totalMs: figures.get('To the total, ms: p50'),
    totalP95Ms: figures.get('To the total, ms: p95'),
  };
}

function coresRow(figures: Figures, rate: number): Row {
  const cores = (title: string): number => (rate * (figures.get(title) ?? NaN)) / 1e6;
  return {
    ingest: cores('- ingest'),
    relay: cores('- relay'),
    foldWorker: cores('- fold-worker'),
    postgres: cores('- Postgres'),
    all: cores('CPU, µs'),
  };
}
