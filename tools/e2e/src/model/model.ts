// What a user may expect, as plain data. It imports nothing of the product, so it cannot share a mistake with it.
import { hash } from 'node:crypto';
import { type UsageLedger, newLedger } from './ledger.ts';

export const STORES = ['sqlite', 'postgres', 'dynamodb'] as const;
export type Store = (typeof STORES)[number];

/** A table with a total, a table for signed webhooks, and a stream of pushed ops. */
export const STREAMS = ['0.sales', '0.hooks', 'notes'] as const;
export type Source = (typeof STREAMS)[number];

/** They stay empty until the table is split. */
export const PARTITIONS = ['0.sales~1of2', '0.sales~2of2'] as const;
export type StreamName = Source | (typeof PARTITIONS)[number];

export const streamsOf = (source: Source): StreamName[] => (source === '0.sales' ? [source, ...PARTITIONS] : [source]);

const perStream = <T>(valueOf: (name: StreamName) => T): Record<StreamName, T> =>
  Object.fromEntries(STREAMS.flatMap(streamsOf).map((name) => [name, valueOf(name)])) as Record<StreamName, T>;

/** An id is used again after an erasure or a loss, but an amount never is. */
export interface Entry {
  readonly event_id: string;
  readonly customer: string;
  readonly amount: number;
}

export interface Stream {
  /** Everything since the last erasure, in order. */
  entries: Entry[];
  /** How many of the first entries retention has archived or deleted. */
  archived: number;
  deleted: number;
  erasures: number;
}

export interface Reader {
  readonly name: string;
  readonly kind: 'consumer' | 'webhook';
  readonly stream: Source;
  readonly from: 0 | 'head';
  /** It gets one entry per request, as it was sent. */
  readonly isSingle: boolean;
  /** It gets only the entries of this customer. */
  readonly customer: string | null;
  /** How many entries it has handled. */
  cursors: Record<StreamName, number>;
}

/** What one export wrote for one stream: its entries up to the `end`th, without deleted ones. */
interface ExportedFile {
  readonly stream: StreamName;
  readonly entries: Entry[];
  readonly end: number;
  state: 'valid' | 'erased' | 'lost';
}

/** An acknowledged event of the table `calls` that no invoice has. It arrived today. */
export interface Stray {
  readonly cause: 'rejects' | 'dead-letters' | 'undated';
  readonly customer: string | null;
}

/** An invoice of one customer or of all, for arrivals before, during or after the test. */
export interface Invoice {
  readonly customer: string | null;
  readonly arrivals: 'earlier' | 'now' | 'later';
}

/** The documents of the sales, and a second total, which counts them. */
export type Removable = 'sales' | 'orders';

/** It takes out the customer's sales that arrived before the file had this revision. */
export interface Void {
  readonly customer: string;
  readonly revision: number;
  readonly arrivedTo: string;
}

/** One revision of the file of the sales. */
export interface Definition {
  /** The total `revenue` counts the sales with at least this amount. */
  readonly minimum: number;
  readonly kinds: readonly Removable[];
  /** The kinds whose removal is confirmed. */
  readonly discard: Set<Removable>;
  readonly voids: readonly Void[];
}

/** The table of the billing sequences. */
export interface Meter {
  /** It has a `json` sender. Otherwise its records go to `/v1/ingest`. */
  isSender: boolean;
  /** The fields of its total, in their order. */
  groups: readonly string[];
  /** How many totals it has beside the billed one. */
  charts: number;
  readonly voids: { readonly where: object; readonly arrivedTo: string }[];
  isSplit: boolean;
  /** The last period in which the sender was silent. */
  silentPeriod: number | null;
  /** The mishaps that the sequence has had. */
  readonly reported: Set<string>;
  readonly invoices: { passed: number; accepted: number };
}

export interface Stored {
  streams: Record<StreamName, Stream>;
  readers: Reader[];
  revision: number;
  strays: Stray[];
  /** The restores that this log has been through. */
  restores: number;
}

export interface Model extends Stored {
  /** The stores that it has used; the last is the current one. */
  stores: Store[];
  isUpgraded: boolean;
  isReceiverUp: boolean;
  fileRevision: number;
  /** The first is that of revision 1. */
  readonly definitions: Definition[];
  /** By amount, the revision of the file when an entry arrived. A lost entry that is sent again arrives anew. */
  readonly arrivals: Map<number, number>;
  /** The table's file has partitions. */
  isSplit: boolean;
  wasRestored: boolean;
  hasDroppedLetter: boolean;
  files: ExportedFile[];
  backup: Stored | null;
  serial: number;
  readonly meter: Meter;
  readonly ledger: UsageLedger;
}

const emptyStream = (erasures = 0): Stream => ({ entries: [], archived: 0, deleted: 0, erasures });

export function newModel(store: Store, isUpgraded: boolean): Model {
  const streams = perStream(() => emptyStream());
  const stored = { streams, readers: [], revision: 1, strays: [], restores: 0 };
  return {
    ...stored,
    stores: [store],
    isUpgraded,
    isReceiverUp: true,
    fileRevision: 1,
    definitions: [{ minimum: 1, kinds: ['sales', 'orders'], discard: new Set(), voids: [] }],
    arrivals: new Map(),
    isSplit: false,
    wasRestored: false,
    hasDroppedLetter: false,
    files: [],
    backup: null,
    serial: 0,
    meter: {
      isSender: false,
      groups: ['model', 'customer'],
      charts: 0,
      voids: [],
      isSplit: false,
      silentPeriod: null,
      reported: new Set(),
      invoices: { passed: 0, accepted: 0 },
    },
    ledger: newLedger(),
  };
}

export const entriesOf = ({ streams }: Stored, source: Source): Entry[] =>
  streamsOf(source).flatMap((name) => streams[name].entries);

export const has = ({ streams }: Stored, source: Source, what: 'archived' | 'deleted'): boolean =>
  streamsOf(source).some((name) => streams[name][what] > 0);

export const cursorsAt = ({ streams }: Stored, from: 0 | 'head'): Reader['cursors'] =>
  perStream((name) => (from === 0 ? 0 : streams[name].entries.length));

export function place(model: Model, source: Source, entry: Entry): Entry {
  const partition = PARTITIONS[Number.parseInt(hash('sha256', `0/sales/${entry.event_id}`).slice(0, 8), 16) % 2]!;
  model.streams[source === '0.sales' && model.isSplit ? partition : source].entries.push(entry);
  model.arrivals.set(entry.amount, model.fileRevision);
  return entry;
}

export function addEntries(model: Model, source: Source, count: number): Entry[] {
  const used = new Set(entriesOf(model, source).map(({ event_id }) => event_id));
  const free = Array.from({ length: used.size + count }, (_, at) => `e${100 + at}`).filter((id) => !used.has(id));
  return free
    .slice(0, count)
    .map((event_id) => place(model, source, { event_id, amount: ++model.serial, customer: `c${model.serial % 3}` }));
}

export const shownOf = ({ definitions, revision }: Model): Definition => definitions[revision - 1]!;
export const fileOf = ({ definitions }: Model): Definition => definitions.at(-1)!;
export const isRevenueOutdated = (model: Model): boolean =>
  shownOf(model).minimum !== fileOf(model).minimum || shownOf(model).voids !== fileOf(model).voids;

export function revise(model: Model, change: Partial<Definition>): void {
  model.definitions.push({ ...fileOf(model), discard: new Set(), ...change });
  model.fileRevision++;
}

/** After a deletion, a change takes effect only if it consists of confirmed removals. */
export function applyTableFile(model: Model): void {
  const { kinds, discard } = fileOf(model);
  const isConfirmed = shownOf(model).kinds.every((kind) => kinds.includes(kind) || discard.has(kind));
  if (!has(model, '0.sales', 'deleted') || (isConfirmed && !isRevenueOutdated(model)))
    model.revision = model.fileRevision;
}

export function erase(model: Model, source: Source): void {
  for (const name of streamsOf(source)) {
    model.streams[name] = emptyStream(model.streams[name].erasures + 1);
    for (const reader of model.readers) reader.cursors[name] = 0;
    for (const file of model.files) if (file.stream === name) file.state = 'erased';
  }
  applyTableFile(model);
}

export function backUp(model: Model): void {
  const { streams, readers, revision, strays, restores } = model;
  model.backup = structuredClone({ streams, readers, revision, strays, restores });
}

/** A restore keeps the backup, the archive and all erasures. It returns the entries that are lost. */
export function restore(model: Model, backup: Stored): Record<StreamName, Entry[]> {
  const isErased = (name: StreamName) => backup.streams[name].erasures < model.streams[name].erasures;
  const saved = (name: StreamName) => (isErased(name) ? emptyStream() : backup.streams[name]);
  const lost = perStream((name) => {
    const stream = model.streams[name];
    stream.deleted = saved(name).deleted;
    return stream.entries.splice(Math.max(saved(name).entries.length, stream.archived));
  });
  // A reader that is newer than the backup is created again, by its worker or from its file.
  for (const reader of model.readers) {
    const cursors = backup.readers.find(({ name }) => name === reader.name)?.cursors ?? cursorsAt(backup, reader.from);
    reader.cursors = perStream((name) => (isErased(name) ? 0 : cursors[name]));
  }
  // Entries that return from the archive get new seqs.
  for (const file of model.files)
    if (file.state === 'valid' && file.end > saved(file.stream).entries.length) file.state = 'lost';
  model.wasRestored = true;
  model.restores = backup.restores + 1;
  model.revision = backup.revision;
  model.strays = [...backup.strays];
  applyTableFile(model);
  return lost;
}

/** Returns what the export meets. It must fail without consent if entries were `lost` or `deleted`. */
export function exportSales(model: Model): Set<ExportedFile['state'] | 'deleted'> {
  const met = new Set<ExportedFile['state'] | 'deleted'>(model.files.map(({ state }) => state));
  model.files = model.files.filter(({ state }) => state === 'valid');
  for (const stream of streamsOf('0.sales')) {
    const { entries, deleted } = model.streams[stream];
    const done = model.files.findLast((file) => file.stream === stream)?.end ?? 0;
    if (done < deleted) met.add('deleted');
    if (done < entries.length)
      model.files.push({
        stream,
        entries: entries.slice(Math.max(done, deleted)),
        end: entries.length,
        state: 'valid',
      });
  }
  return met;
}

/** The sales that are not voided. */
export function countedSales(model: Model): Entry[] {
  const isVoided = ({ customer, amount }: Entry) =>
    shownOf(model).voids.some((one) => one.customer === customer && model.arrivals.get(amount)! < one.revision);
  return entriesOf(model, '0.sales').filter((entry) => !isVoided(entry));
}

export function totalOf(model: Model): object[] {
  const counted = countedSales(model).filter(({ amount }) => amount >= shownOf(model).minimum);
  return [...Map.groupBy(counted, ({ customer }) => customer)].sort().map(([customer, own]) => ({
    customer,
    count: own.length,
    sum: { amount: own.reduce((sum, { amount }) => sum + amount, 0) },
  }));
}

/** What `--strict` must ask to accept, sorted. */
export function causesOf({ strays, restores }: Model, { customer, arrivals }: Invoice): string[] {
  const concerning = strays.filter(
    (stray) => arrivals === 'now' && (customer === null || stray.customer === null || stray.customer === customer),
  );
  const causes = Array.from(
    Map.groupBy(concerning, ({ cause }) => cause),
    ([cause, { length }]) => `${cause}=${length}`,
  );
  // A restore may have lost any earlier event.
  if (restores > 0 && arrivals !== 'later') causes.push(`restores=${restores}`);
  return causes.sort();
}

export const wantedBy = ({ customer }: Reader, entries: Entry[]): Entry[] =>
  entries.filter((entry) => customer === null || entry.customer === customer);

export const unread = ({ streams }: Model, reader: Reader, name: StreamName): Entry[] =>
  wantedBy(reader, streams[name].entries.slice(reader.cursors[name]));

export function isHealthy(model: Model): boolean {
  const isStuck = (reader: Reader) =>
    reader.kind === 'webhook' && streamsOf(reader.stream).some((name) => unread(model, reader, name).length > 0);
  return model.revision === model.fileRevision && !model.readers.some(isStuck);
}
