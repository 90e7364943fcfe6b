// The rule: once the services report that they have caught up, every read equals the model at the first attempt.
import { strict as assert } from 'node:assert';
import { type Deployment, SERVICES, until } from './deployment.ts';
import {
  type Entry,
  type Model,
  type Reader,
  STREAMS,
  type StreamName,
  isHealthy,
  totalOf,
  unread,
  wantedBy,
} from './model.ts';

type Ends = { head: number; floor: number; bases?: number[] };
type Consumer = { cursor: number; lag: number; failure: object | null };
type Batch = { ops: { op: { value: string } }[] };
type Documents = { documents: { fields: { body: object } }[] };

export const TOTAL = '/v1/streams/0.sales/documents/revenue';
/** This warning is true of the server in Debian's stable suite. */
const OLD_NATS = /nats-server 2\.10\.\d+ may skip/;

/** The record of a signed webhook has its payload in `body`. */
const entryOf = (record: object): Entry => ('body' in record ? record.body : record) as Entry;

export const routeOf = ({ stream, name }: Reader): string => `/v1/streams/${stream}/consumers/${name}`;
export const endsOf = (site: Deployment, stream: StreamName): Promise<Ends> =>
  site.get<Ends>('relay', `/v1/streams/${stream}/head`);

/** Returns up to `limit` entries after a cursor, their times of arrival, and the cursor that follows them. */
export async function pull(
  site: Deployment,
  stream: StreamName,
  since: number,
  limit = 1000,
): Promise<{ entries: Entry[]; times: string[]; cursor: number }> {
  if (limit === 0) return { entries: [], times: [], cursor: since };
  const { ops, next } = await site.get<{ ops: { value: string; wall_clock: string }[]; next: number }>(
    'relay',
    `/streams/${stream}/ops?since=${since}&limit=${limit}`,
  );
  if (next === since) return { entries: [], times: [], cursor: since };
  const rest = await pull(site, stream, next, limit - ops.length);
  return {
    ...rest,
    times: [...ops.map((op) => op.wall_clock), ...rest.times],
    entries: [...ops.map(({ value }) => entryOf(JSON.parse(value))), ...rest.entries],
  };
}

function same(actual: unknown, expected: unknown, what: string): void {
  assert.deepEqual(
    actual,
    expected,
    `${what}\n  found:    ${JSON.stringify(actual)}\n  expected: ${JSON.stringify(expected)}`,
  );
}

export async function check(model: Model, site: Deployment): Promise<void> {
  await until(() => caughtUp(model, site));
  for (const stream of STREAMS) await checkStream(model, site, stream);
  await checkTotal(model, site);
  for (const reader of model.readers) await checkReader(model, site, reader);
  same(site.receiver.problems, [], 'the receiver');
}

async function caughtUp(model: Model, site: Deployment): Promise<void> {
  same((await site.get<{ pending: number }>('relay', '/v1/intake?wait=5')).pending, 0, 'queued events');
  for (const stream of STREAMS) {
    const { head, bases = [] } = await endsOf(site, stream);
    const markAt = (seq: number) =>
      site.get<{ folded_through: number; build: object | null; revisions: Record<string, number> }>(
        'fold-worker',
        `/v1/streams/${stream}/watermark?min_seq=${seq}&wait=5`,
      );
    if (model.streams[stream].entries.length === 0 && (await markAt(0)).folded_through === 0) continue;
    const { build, revisions } = await markAt(Math.max(head, ...bases));
    same(build, null, `the rebuild of ${stream}`);
    if (stream === '0.sales') same(revisions['(totals)'], model.revision, 'the revision of the total');
  }
  if (model.revision < model.fileRevision)
    assert.ok((await site.get('fold-worker', TOTAL)).warning, 'an outdated total has no warning');
  for (const reader of model.readers.filter(({ kind }) => kind === 'webhook')) {
    const { lag, failure } = await site.get<Consumer>('relay', routeOf(reader));
    assert.ok(
      lag === 0 || (!model.isReceiverUp && failure !== null),
      `${reader.name} keeps a lag of ${lag}: ${JSON.stringify(failure)}`,
    );
  }
}

async function checkStream(model: Model, site: Deployment, stream: StreamName): Promise<void> {
  const { entries, deleted } = model.streams[stream];
  if (deleted > 0)
    same((await site.fetch('relay', `/streams/${stream}/ops`)).status, 410, `a pull of the deleted ops of ${stream}`);
  const since = deleted > 0 ? (await endsOf(site, stream)).floor : 0;
  same((await pull(site, stream, since)).entries, entries.slice(deleted), `the log of ${stream}`);
  const { documents, warning } = await site.get<Documents>(
    'fold-worker',
    `/v1/streams/${stream}/documents/${stream.replace('0.', '')}?limit=1000`,
  );
  same(
    [documents.map(({ fields }) => entryOf(fields.body)), warning],
    [entries, null],
    `the documents of ${stream}, and their warning`,
  );
}

async function checkTotal(model: Model, site: Deployment): Promise<void> {
  const [expected, isOutdated] = [totalOf(model), model.revision < model.fileRevision];
  const listed = await site.get<Documents>('fold-worker', TOTAL);
  same(
    listed.documents.map(({ fields }) => fields.body),
    expected,
    `the total, with the warning ${listed.warning}`,
  );
  const matchesNothing = expected.length === 0 && model.streams['0.sales'].entries.length > 0;
  same(listed.warning !== null, isOutdated || matchesNothing, `whether the total warns: ${listed.warning}`);
  if (!model.isUpgraded) return;
  const { rows, warning } = await site.get<{ rows: { missing?: object | null }[] }>(
    'fold-worker',
    '/v1/streams/0.sales/totals/revenue?by=customer',
  );
  // A total that the previous release began says that it does not count missing values.
  for (const row of rows) if (model.beganOnRelease && row.missing === null) delete row.missing;
  same(
    [rows, warning !== null],
    [expected, isOutdated || matchesNothing],
    `the query, and whether it warns: ${warning}`,
  );
}

async function checkReader(model: Model, site: Deployment, reader: Reader): Promise<void> {
  const { name, kind, stream } = reader;
  if (kind === 'webhook' && model.isReceiverUp) {
    const bodies = site.receiver.applied.get(name)?.splice(0) ?? [];
    const inBatch = (body: string) => (JSON.parse(body) as Batch).ops.map(({ op }) => entryOf(JSON.parse(op.value)));
    same(
      bodies.flatMap((body) => (reader.isSingle ? JSON.parse(body) : inBatch(body))),
      unread(model, reader),
      `what ${name} has delivered`,
    );
    reader.cursor = model.streams[stream].entries.length;
  }
  const { cursor, lag } = await site.get<Consumer>('relay', routeOf(reader));
  const { entries } = await pull(site, stream, cursor);
  same(
    [wantedBy(reader, entries), lag],
    [unread(model, reader), entries.length],
    `what ${name} has yet to get, and its lag`,
  );
}

/** Warnings follow the state after a delay. `doctor` takes a second, so it is asked only at the end of a sequence. */
export async function checkHealth(model: Model, site: Deployment): Promise<void> {
  if (!model.isUpgraded) return;
  const warningsOf = async (name: (typeof SERVICES)[number]) =>
    ((await site.get<{ warnings?: string[] }>(name, '/readyz')).warnings ?? []).filter((one) => !OLD_NATS.test(one));
  if (isHealthy(model))
    for (const name of SERVICES) await until(async () => same(await warningsOf(name), [], `the warnings of ${name}`));
  site.steps.push('tidemark doctor --strict');
  const { code, stdout } = await site.run('doctor', '--strict');
  const found = stdout.split('\n').filter((line) => /^(warning|error) /i.test(line) && !OLD_NATS.test(line));
  same(
    [found.length === 0, code === 0],
    [isHealthy(model), isHealthy(model) && !OLD_NATS.test(stdout)],
    `whether doctor is content:\n${stdout.replaceAll(/^ok .*\n/gm, '')}`,
  );
}
