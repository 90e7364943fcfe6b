// The rule: once the services report that they have caught up, every read equals the model at the first attempt.
import { strict as assert } from 'node:assert';
import { type Deployment, untilPasses } from '../testing/deployment.ts';
import { SERVICES } from '../testing/fixture.ts';
import {
  type Entry,
  type Model,
  type Reader,
  STREAMS,
  type Source,
  type StreamName,
  countedSales,
  cursorsAt,
  entriesOf,
  isHealthy,
  isRevenueOutdated,
  shownOf,
  streamsOf,
  totalOf,
  unread,
  wantedBy,
} from './model.ts';

type Ends = { head: number; floor: number; bases?: number[]; partitions?: number };
type Consumer = { cursor: number; lag: number; failure: object | null };
type Batch = { ops: { op: { value: string } }[] };
type Documents = { documents: { fields: { body: object } }[] };

export const TOTAL = '/v1/streams/0.sales/documents/revenue';
/** This warning is true of the server in Debian's stable suite. */
const OLD_NATS = /nats-server 2\.10\.\d+ may skip/;

/** The record of a signed webhook has its payload in `body`. */
const entryOf = (record: object): Entry => ('body' in record ? record.body : record) as Entry;

export const routeOf = (reader: Reader, stream: StreamName = reader.stream): string =>
  `/v1/streams/${stream}/consumers/${reader.name}`;
export const endsOf = (site: Deployment, stream: StreamName): Promise<Ends> =>
  site.get<Ends>('relay', `/v1/streams/${stream}/head`);

/** A table has no partitions before its split, nor after a restore from before it. */
export const existing = async (site: Deployment, source: Source): Promise<StreamName[]> =>
  (await endsOf(site, source)).partitions === undefined ? [source] : streamsOf(source);

export const byId = (entries: readonly Entry[]): Entry[] =>
  entries.toSorted((a, b) => a.event_id.localeCompare(b.event_id));

/** Returns up to `limit` entries after a cursor, their times of arrival, and the cursor that follows them. */
export async function pull(
  site: Deployment,
  stream: string,
  since: number,
  limit = 1000,
): Promise<{ entries: Entry[]; times: string[]; cursor: number }> {
  if (limit === 0) return { entries: [], times: [], cursor: since };
  const response = await site.fetch('relay', `/streams/${stream}/ops?since=${since}&limit=${limit}`);
  const text = await response.text();
  if (response.status === 409 && response.headers.has('tidemark-partitions')) return pull(site, stream, since, 0);
  assert.equal(response.status, 200, `a pull of ${stream} after ${since}: ${text}`);
  const { ops, next } = JSON.parse(text) as { ops: { value: string; wall_clock: string }[]; next: number };
  if (next === since) return { entries: [], times: [], cursor: since };
  const rest = await pull(site, stream, next, limit - ops.length);
  return {
    ...rest,
    times: [...ops.map((op) => op.wall_clock), ...rest.times],
    entries: [...ops.map(({ value }) => entryOf(JSON.parse(value))), ...rest.entries],
  };
}

export function same(actual: unknown, expected: unknown, what: string): void {
  assert.deepEqual(
    actual,
    expected,
    `${what}\n  found:    ${JSON.stringify(actual)}\n  expected: ${JSON.stringify(expected)}`,
  );
}

export async function check(model: Model, site: Deployment): Promise<void> {
  await untilPasses(() => caughtUp(model, site));
  for (const stream of STREAMS) {
    for (const name of streamsOf(stream)) await checkLog(model, site, name);
    await checkDocuments(model, site, stream);
  }
  await checkTotal(model, site);
  await checkOrders(model, site);
  for (const reader of model.readers) await checkReader(model, site, reader);
  same(site.receiver.problems, [], 'the receiver');
}

async function caughtUp(model: Model, site: Deployment): Promise<void> {
  same((await site.get<{ pending: number }>('relay', '/v1/intake?wait=5')).pending, 0, 'queued events');
  for (const stream of [...(await existing(site, '0.sales')), '0.hooks', 'notes'] as const) {
    const { head, bases = [], partitions } = await endsOf(site, stream);
    const markAt = (seq: number) =>
      site.get<{ folded_through: number; build: object | null; revisions: Record<string, number> }>(
        'fold-worker',
        `/v1/streams/${stream}/watermark?min_seq=${partitions === undefined ? seq : 'head'}&wait=5`,
      );
    if (model.streams[stream].entries.length === 0 && (await markAt(0)).folded_through === 0) continue;
    const { build, revisions, folded_through } = await markAt(Math.max(head, ...bases));
    assert.ok(folded_through >= Math.max(head, ...bases), `${stream} stays at ${folded_through}`);
    same(build, null, `the rebuild of ${stream}`);
    if (stream.startsWith('0.sales')) same(revisions['(totals)'], model.revision, 'the revision of the total');
  }
  // An empty table has no watermark that shows whether its file was reloaded.
  if (entriesOf(model, '0.sales').length === 0) await checkDocuments(model, site, '0.sales');
  if (model.revision < model.fileRevision)
    assert.match(JSON.stringify(await site.get('fold-worker', '/readyz')), /ops were deleted/);
  if (isRevenueOutdated(model))
    assert.ok((await site.get('fold-worker', TOTAL)).warning, 'an outdated total has no warning');
  for (const reader of model.readers.filter(({ kind }) => kind === 'webhook')) {
    for (const stream of await existing(site, reader.stream)) {
      const { lag, failure } = await site.get<Consumer>('relay', routeOf(reader, stream));
      assert.ok(
        lag === 0 || (!model.isReceiverUp && failure !== null),
        `${reader.name} keeps a lag of ${lag} in ${stream}: ${JSON.stringify(failure)}`,
      );
    }
  }
}

async function checkLog(model: Model, site: Deployment, stream: StreamName): Promise<void> {
  const { entries, deleted } = model.streams[stream];
  if (deleted > 0)
    same((await site.fetch('relay', `/streams/${stream}/ops`)).status, 410, `a pull of the deleted ops of ${stream}`);
  const since = deleted > 0 ? (await endsOf(site, stream)).floor : 0;
  const found = (await pull(site, stream, since)).entries;
  if (!stream.includes('~')) return same(found, entries.slice(deleted), `the log of ${stream}`);
  // A partition may store events in any order. Cursors and retention then follow that order.
  same(byId(found), byId(entries.slice(deleted)), `the log of ${stream}`);
  entries.splice(deleted, Infinity, ...found);
}

export async function checkDocuments(model: Model, site: Deployment, stream: Source): Promise<void> {
  const route = `/v1/streams/${stream}/documents/${stream.replace('0.', '')}?limit=1000`;
  const entries = byId(entriesOf(model, stream));
  if (stream === '0.sales' && !shownOf(model).kinds.includes('sales'))
    return assert.rejects(site.get('fold-worker', route), /409.*documents\W+false/, 'documents that are turned off');
  const { documents, warning } = await site.get<Documents>('fold-worker', route);
  same(
    [documents.map(({ fields }) => entryOf(fields.body)), warning],
    [entries, null],
    `the documents of ${stream}, and their warning`,
  );
}

async function checkTotal(model: Model, site: Deployment): Promise<void> {
  const [expected, isOutdated] = [totalOf(model), isRevenueOutdated(model)];
  const listed = await site.get<Documents>('fold-worker', TOTAL);
  same(
    listed.documents.map(({ fields }) => fields.body),
    expected,
    `the total, with the warning ${listed.warning}`,
  );
  const matchesNothing = expected.length === 0 && countedSales(model).length > 0;
  same(listed.warning !== null, isOutdated || matchesNothing, `whether the total warns: ${listed.warning}`);
  const { rows, warning } = await site.get<{ rows: object[] }>(
    'fold-worker',
    '/v1/streams/0.sales/totals/revenue?by=customer',
  );
  same(
    [rows, warning !== null],
    [expected, isOutdated || matchesNothing],
    `the query, and whether it warns: ${warning}`,
  );
}

async function checkOrders(model: Model, site: Deployment): Promise<void> {
  if (entriesOf(model, '0.sales').length === 0) return;
  const { length } = countedSales(model);
  const response = site.get<{ rows: object[] }>('fold-worker', '/v1/streams/0.sales/totals/orders');
  if (shownOf(model).kinds.includes('orders')) return same((await response).rows, [{ count: length }], 'the orders');
  // Nothing shows when a worker has loaded a file that it cannot apply, so either refusal is right.
  const refusal = model.revision < model.fileRevision ? /: 40[49] .*has no total/ : /: 404 .*has no total/;
  await assert.rejects(response, refusal, 'a removed total');
}

async function checkReader(model: Model, site: Deployment, reader: Reader): Promise<void> {
  const { name, kind, stream } = reader;
  if (kind === 'webhook' && model.isReceiverUp) {
    const bodies = site.receiver.applied.get(name)?.splice(0) ?? [];
    const inBatch = (body: string) => (JSON.parse(body) as Batch).ops.map(({ op }) => entryOf(JSON.parse(op.value)));
    const delivered = bodies.flatMap((body): Entry[] => (reader.isSingle ? [JSON.parse(body)] : inBatch(body)));
    const expected = streamsOf(stream).map((one) => unread(model, reader, one));
    const streamOf = ({ amount }: Entry) => expected.findIndex((own) => own.some((one) => one.amount === amount));
    same(
      delivered.sort((a, b) => streamOf(a) - streamOf(b)),
      expected.flat(),
      `what ${name} has delivered`,
    );
    reader.cursors = cursorsAt(model, 'head');
  }
  let waiting = 0;
  for (const one of await existing(site, stream)) {
    const { entries } = await pull(site, one, (await site.get<Consumer>('relay', routeOf(reader, one))).cursor);
    same(wantedBy(reader, entries), unread(model, reader, one), `what ${name} has yet to get of ${one}`);
    waiting += entries.length;
  }
  same((await site.get<Consumer>('relay', routeOf(reader))).lag, waiting, `the lag of ${name}`);
}

/** Warnings follow the state after a delay. `doctor` takes a second, so it is asked only at the end of a sequence. */
export async function checkHealth(model: Model, site: Deployment): Promise<void> {
  const warningsOf = async (name: (typeof SERVICES)[number]) =>
    ((await site.get<{ warnings?: string[] }>(name, '/readyz')).warnings ?? []).filter((one) => !OLD_NATS.test(one));
  if (isHealthy(model))
    for (const name of SERVICES)
      await untilPasses(async () => same(await warningsOf(name), [], `the warnings of ${name}`));
  site.steps.push('tidemark doctor --strict');
  const { code, stdout } = await site.run('doctor', '--strict');
  const found = stdout.split('\n').filter((line) => /^(warning|error) /i.test(line) && !OLD_NATS.test(line));
  same(
    [found.length === 0, code === 0],
    [isHealthy(model), isHealthy(model) && !OLD_NATS.test(stdout)],
    `whether doctor is content:\n${stdout.replaceAll(/^ok .*\n/gm, '')}`,
  );
}
