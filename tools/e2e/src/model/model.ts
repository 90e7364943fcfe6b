// What a user may expect, as plain data. It imports nothing, so it cannot share a mistake with the product.

export const STORES = ['sqlite', 'postgres', 'dynamodb'] as const;
export type Store = (typeof STORES)[number];

/** A table with a total, a table for signed webhooks, and a stream of pushed ops. */
export const STREAMS = ['0.sales', '0.hooks', 'notes'] as const;
export type StreamName = (typeof STREAMS)[number];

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
  readonly stream: StreamName;
  readonly from: 0 | 'head';
  /** It gets one entry per request, as it was sent. */
  readonly isSingle: boolean;
  /** It gets only the entries of this customer. */
  readonly customer: string | null;
  /** How many entries it has handled. */
  cursor: number;
}

/** The total counts the sales whose amount is at least `revision`. */
export interface Stored {
  streams: Record<StreamName, Stream>;
  readers: Reader[];
  revision: number;
}

export interface Model extends Stored {
  /** The stores that it has used; the last is the current one. */
  stores: Store[];
  isUpgraded: boolean;
  readonly beganOnRelease: boolean;
  isReceiverUp: boolean;
  fileRevision: number;
  backup: Stored | null;
  serial: number;
}

const emptyStream = (erasures = 0): Stream => ({ entries: [], archived: 0, deleted: 0, erasures });

export function newModel(store: Store, isUpgraded: boolean): Model {
  const streams = { '0.sales': emptyStream(), '0.hooks': emptyStream(), notes: emptyStream() };
  const stored = { streams, readers: [], revision: 1 };
  return {
    ...stored,
    stores: [store],
    isUpgraded,
    beganOnRelease: !isUpgraded,
    isReceiverUp: true,
    fileRevision: 1,
    backup: null,
    serial: 0,
  };
}

export function addEntries(model: Model, name: StreamName, count: number): Entry[] {
  const { entries } = model.streams[name];
  for (let nth = 0; nth < count; nth++)
    entries.push({ event_id: `e${100 + entries.length}`, amount: ++model.serial, customer: `c${model.serial % 3}` });
  return entries.slice(-count);
}

/** A changed total takes effect unless it would need deleted events. */
export function applyTableFile(model: Model): void {
  if (model.streams['0.sales'].deleted === 0) model.revision = model.fileRevision;
}

export function erase(model: Model, name: StreamName): void {
  model.streams[name] = emptyStream(model.streams[name].erasures + 1);
  for (const reader of model.readers) if (reader.stream === name) reader.cursor = 0;
  applyTableFile(model);
}

export function backUp(model: Model): void {
  model.backup = structuredClone({ streams: model.streams, readers: model.readers, revision: model.revision });
}

/** A restore keeps the backup, the archive and all erasures. It returns the entries that are lost. */
export function restore(model: Model, backup: Stored): Map<StreamName, Entry[]> {
  const isErased = (name: StreamName) => backup.streams[name].erasures < model.streams[name].erasures;
  const saved = (name: StreamName) => (isErased(name) ? emptyStream() : backup.streams[name]);
  const lost = new Map<StreamName, Entry[]>();
  for (const name of STREAMS) {
    const stream = model.streams[name];
    lost.set(name, stream.entries.splice(Math.max(saved(name).entries.length, stream.archived)));
    stream.deleted = saved(name).deleted;
  }
  // A reader that is newer than the backup is created again, by its worker or from its file.
  model.readers = model.readers.map((reader) => {
    const old = backup.readers.find(({ name }) => name === reader.name);
    const cursor = old?.cursor ?? (reader.from === 0 ? 0 : saved(reader.stream).entries.length);
    return { ...reader, cursor: isErased(reader.stream) ? 0 : cursor };
  });
  model.revision = backup.revision;
  applyTableFile(model);
  return lost;
}

export function totalOf({ streams, revision }: Model): object[] {
  const counted = streams['0.sales'].entries.filter(({ amount }) => amount >= revision);
  return [...Map.groupBy(counted, ({ customer }) => customer)].sort().map(([customer, own]) => ({
    customer,
    count: own.length,
    sum: { amount: own.reduce((sum, { amount }) => sum + amount, 0) },
  }));
}

export const wantedBy = ({ customer }: Reader, entries: Entry[]): Entry[] =>
  entries.filter((entry) => customer === null || entry.customer === customer);

export const unread = ({ streams }: Model, reader: Reader): Entry[] =>
  wantedBy(reader, streams[reader.stream].entries.slice(reader.cursor));

export function isHealthy(model: Model): boolean {
  const isStuck = (reader: Reader) => reader.kind === 'webhook' && unread(model, reader).length > 0;
  return model.revision === model.fileRevision && !model.readers.some(isStuck);
}
