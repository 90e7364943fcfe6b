/** Random queries over random totals on each store, against arithmetic on the events that shares no code with them. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { FoldWorker, Queries, eventReducer, findDocuments } from '@tidemark/fold';
import { SeededRandom } from '@tidemark/kernel/testing';
import { MemoryOpStore, anOp, writeLayout } from '@tidemark/op-store/testing';
import { systemClock, systemSleeper } from '@tidemark/service-kit';
import type { Grouping } from '@tidemark/tables';
import { serverTests } from '@tidemark/tools-services/testing';
import { type Views, parseWhere } from '@tidemark/views';
import { connectDynamodbViews } from '@tidemark/views/dynamodb';
import { connectPostgresViews } from '@tidemark/views/postgres';
import { connectSqliteViews } from '@tidemark/views/sqlite';
import { memberField } from '@tidemark/wire';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';

const HOUR_MS = 3_600_000;
const ZONE = 'America/New_York';
/** The clocks go back, and the month changes, within these hours. */
const HOURS = Array.from({ length: 74 }, (_, nth) => Date.UTC(2026, 9, 31, 4 + nth));
const MIDNIGHTS = [0, 24, 49, 73].map((nth) => HOURS[nth]!);
const VALUES = [
  7,
  '7',
  70,
  null,
  'null',
  '',
  'a',
  'a b',
  'a"',
  'a,',
  'a\\',
  '","',
  '\0',
  '7.0',
  '7.00',
  '\n',
  '~',
  '=1+1',
  'é',
  '\ue000',
  '😀',
  'x'.repeat(440),
  'x'.repeat(490),
  'x'.repeat(499),
];
const FIELDS = ['a', 'b'] as const;
const WINDOWS = ['hour', 'day', 'month'] as const;

const clock = new Intl.DateTimeFormat('sv', { timeZone: ZONE, dateStyle: 'short', timeStyle: 'medium' });
function startOf(ms: number, window: (typeof WINDOWS)[number]): string {
  const month = ms < MIDNIGHTS[1]! ? Date.UTC(2026, 9, 1, 4) : MIDNIGHTS[1]!;
  const start = window === 'month' ? month : (window === 'day' ? MIDNIGHTS : HOURS).findLast((one) => one <= ms)!;
  return `${clock.format(start).replace(' ', 'T')}-0${start < Date.UTC(2026, 10, 1, 6) ? 4 : 5}:00`;
}

const textOf = (value: string | number | null) => (value === null ? null : String(value));
const money = (cents: bigint | undefined) => (cents === undefined ? null : String(cents).replace(/\d\d$/, '.$&'));
const nullsLast = <T>(x: T | null, y: T | null, compare: (x: T, y: T) => number) =>
  x === null || y === null ? Number(x === null) - Number(y === null) : compare(x, y);
const withDigits = (text: string) =>
  JSON.parse(text, (_, value, context?: { source: string }) =>
    typeof value === 'number' && context!.source.includes('.') ? context!.source : value,
  );

async function trial(views: Views, seed: number, queryCount: number) {
  const random = new SeededRandom(seed);
  const chance = (share: number) => random.fraction() < share;
  const pick = <T>(all: readonly T[]) => all[Math.floor(random.fraction() * all.length)]!;
  const some = <T>(all: readonly T[], share = 0.5) =>
    all
      .filter(() => chance(share))
      .map((one) => ({ one, at: random.fraction() }))
      .sort((x, y) => x.at - y.at)
      .map(({ one }) => one);
  const members = some([...FIELDS, 'time', 'arrived'] as const, 0.65);
  const every = pick(['hour', 'day'] as const);
  const hours = pick([HOURS, HOURS.slice(22, 30)]);
  const values = [7, ...some(VALUES, 0.4)];
  const isSplit = seed % 3 === 0;
  const events = Array.from({ length: 80 }, (_, nth) => ({
    seq: nth + 1,
    a: pick(values),
    b: pick(values),
    time: chance(0.1) ? null : pick(hours) + pick([0, 1, HOUR_MS - 1]),
    // Across partitions `latest` follows the arrival, so there it rises with the seq.
    arrived: isSplit ? hours[Math.floor((nth * hours.length) / 80)]! + nth : pick(hours),
    cents: chance(0.1) ? undefined : pick([1n, -1n]) * (2n ** 60n + BigInt(Math.floor(1e6 * random.fraction()))),
  }));

  const stream = `${seed}.events`;
  const n = [memberField('n')];
  const by = members.map((name): Grouping =>
    name.length === 1
      ? { kind: 'member', field: memberField(name) }
      : { kind: 'period', field: name === 'time' ? memberField(name) : null, every, zone: ZONE },
  );
  const totals = [{ name: 't', where: null, by, sum: n, min: n, max: n, latest: n, own: [{ field: 'a', claim: 'a' }] }];
  const tables = {
    rulesOf: () => ({ table: 'events', revision: 1, indexed: [], totals }),
    all: () => new Map(),
    watch: () => ({ close() {} }),
  };
  const [opStore, changes] = [new MemoryOpStore(), new MemoryChangeLog()];
  const target = { domain: 'event', targetKind: 'events', field: 'body', opType: 'set' };
  const ops = events.map(({ seq, a, b, time, arrived, cents }) => {
    const value = JSON.stringify({ a, b, time: time && pick([time, new Date(time)]), n: money(cents) });
    return anOp({
      ...target,
      opId: `e${seq}`,
      targetId: `e${seq}`,
      value,
      wallClock: new Date(arrived).toISOString(),
    });
  });
  const streams = [stream, ...(isSplit ? await writeLayout(opStore, stream, 3) : [])];
  for (const [name, share] of Map.groupBy(ops, (_, nth) => streams[nth % streams.length]!)) {
    await opStore.append(name, share);
    changes.announce(name, BigInt(share.length));
  }
  const parts = { opStore, views, tables, clock: systemClock, sleeper: systemSleeper, random, sweepMs: 0 };
  const worker = new FoldWorker({ ...parts, feed: new MemoryFeed(changes, systemSleeper), reducers: [eventReducer] });
  expect(await worker.tick()).toMatchObject({ served: streams.length });
  for (const kind of isSplit ? ['t', 'events'] : []) {
    let [after, listed] = [null, 0];
    do {
      const page = JSON.parse((await findDocuments(views, stream, kind, after, 7, [], worker.notices)).text);
      for (const { fields } of page.documents) listed += fields.body.count ?? 1;
      after = page.next;
    } while (after !== null);
    expect([seed, kind, listed]).toEqual([seed, kind, events.length]);
  }

  const fields = FIELDS.filter((name) => members.includes(name));
  const period = (['time', 'arrived'] as const).find((name) => members.includes(name));
  for (let nth = 0; nth < queryCount; nth++) {
    const [low, high] = some(every === 'day' ? MIDNIGHTS : hours, 1)
      .slice(0, 2)
      .sort();
    const bounds = some(
      [
        { name: 'from', of: period, ms: low! },
        { name: 'to', of: period, ms: high! },
        { name: 'arrived_from', of: 'arrived', ms: low! },
        { name: 'arrived_to', of: 'arrived', ms: high! },
      ] as const,
      0.35,
    ).filter(({ of }) => of && members.includes(of));
    const where = some(fields).map((name) => [name, [pick(values), ...some(VALUES, 0.2)]] as const);
    const [keys, distinct] = [some(fields), some(fields)];
    const window = period && chance(0.5) ? pick(WINDOWS.slice(WINDOWS.indexOf(every))) : undefined;
    const [order, limit] = [pick([undefined, 'count', '-sum.n']), pick([undefined, 3])];
    const claim = fields.includes('a') && chance(0.2) ? [7, 'a'] : undefined;

    const matching = events.filter(
      (event) =>
        [...where, ...(claim ? [['a', claim] as const] : [])].every(([name, any]) =>
          any.map(textOf).includes(textOf(event[name])),
        ) && bounds.every(({ name, of, ms }) => event[of!] === null || event[of!]! >= ms === name.endsWith('from')),
    );
    const needsTime = period === 'time' && (window || bounds.some(({ of }) => of === 'time'));
    const dated = matching.filter(({ time }) => !needsTime || time !== null);
    const groups = Map.groupBy(dated, (event) =>
      JSON.stringify([window && startOf(event[period!]!, window), ...keys.map((name) => textOf(event[name]))]),
    );
    if (!window && keys.length === 0) groups.set('[null]', dated);
    const rows = [...groups].map(([key, own]) => {
      const [start, ...texts] = JSON.parse(key) as (string | null)[];
      const byTime = period === 'time' ? own.toSorted((x, y) => (x.time ?? 0) - (y.time ?? 0)) : own;
      const amounts = byTime.flatMap(({ cents }) => cents ?? []);
      const sorted = amounts.toSorted((x, y) => Number(x - y));
      const sum = amounts.length > 0 ? amounts.reduce((x, y) => x + y) : null;
      const counts = distinct.map((name) => [name, new Set(own.flatMap((event) => textOf(event[name]) || [])).size]);
      const row = {
        ...(window && { [period === 'time' ? 'time' : 'arrived_at']: start }),
        ...Object.fromEntries(keys.map((name, at) => [name, texts[at]])),
        count: own.length,
        sum: { n: sum !== null && sum * sum < 10_000n ? (Number(sum) / 100).toFixed(2) : money(sum ?? undefined) },
        min: { n: money(sorted[0]) },
        max: { n: money(sorted.at(-1)) },
        latest: { n: money(amounts.at(-1)) },
        ...(counts.length > 0 && { distinct: Object.fromEntries(counts) }),
        ...(amounts.length < own.length && { missing: { n: own.length - amounts.length } }),
      };
      return {
        row,
        texts,
        ms: Date.parse(start!),
        rank: order === 'count' ? BigInt(own.length) : order ? sum && -sum : 0n,
      };
    });
    const byBytes = (x: string, y: string) => Buffer.compare(Buffer.from(x), Buffer.from(y));
    rows.sort(
      (x, y) =>
        nullsLast(x.rank, y.rank, (p, q) => Number(p - q)) ||
        x.ms - y.ms ||
        (x.texts.map((text, at) => nullsLast(text, y.texts[at] ?? null, byBytes)).find(Boolean) ?? 0),
    );

    const parameters = {
      ...Object.fromEntries(
        bounds.map(({ name, ms }) => [
          name,
          every === 'day' ? clock.format(ms).slice(0, 10) : new Date(ms).toISOString(),
        ]),
      ),
      where: JSON.stringify(Object.fromEntries(where)),
      by: keys.join() || undefined,
      distinct: distinct.join() || undefined,
      window,
      order,
      limit: limit?.toString(),
    };
    // Pages of one or two groups jump wherever they can.
    const pageMax = pick([1, 2, 5, 1000]);
    const documents: Views['documents'] = (of, kind, after, size) =>
      views.documents(of, kind, after, Math.min(size, pageMax));
    const ask = async (source: Views) => {
      const queries = new Queries({ ...parts, notices: worker.notices, views: source });
      const { text, warning } = await queries.run({ stream, name: 't', parameters, claimOf: claim && (() => claim) });
      return { ...withDigits(text), warning, groups_read: undefined };
    };
    const { scan, ...withoutScan } = { ...views, mark: (of: string) => views.mark(of), documents };
    const found = await ask({
      ...withoutScan,
      ...(scan && { scan: (request) => scan({ ...request, limit: Math.min(request.limit, pageMax) }) }),
    });
    const asked = { seed, members, parameters };
    // The arithmetic knows no warnings, so a sample is also compared with the read that DynamoDB uses.
    if (scan && nth % 5 === 0) expect([asked, found]).toEqual([asked, await ask(withoutScan)]);
    expect([asked, found.rows, found.more, found.undated, found.last_seq]).toEqual([
      asked,
      rows.slice(0, limit).map(({ row }) => row),
      rows.length > (limit ?? Infinity),
      matching.length - dated.length,
      claim || isSplit ? undefined : (matching.at(-1)?.seq ?? 0),
    ]);
  }
}

async function runOn(views: Views, seeds: number, queryCount: number) {
  try {
    await views.setIndexes([{ kind: 'events', field: 'n' }], new AbortController().signal);
    for (let seed = 1; seed <= seeds; seed++) await trial(views, seed, queryCount);
    // The amounts are texts, which an index must not hide from the warning.
    const page = await views.documents('1.events', 'events', null, 10, undefined, parseWhere('{"n":{"gt":0}}'));
    expect(page).toMatchObject({ documents: [], mistyped: 'n' });
  } finally {
    await views.close();
  }
}

const TITLE = 'QRY-1, QRY-4, QRY-5, QRY-6, QRY-7: random queries equal arithmetic on the events';
const MS_MAX = 180_000;

export function sqliteQueryTest(seeds: number): void {
  test(
    `${TITLE} on SQLite`,
    async () => {
      const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-queries-'));
      const views = await connectSqliteViews({ file: path.join(folder, 'views.sqlite') });
      await runOn(views, seeds, 30).finally(() => rmSync(folder, { recursive: true }));
    },
    MS_MAX,
  );
}

export function serverQueryTests(seeds: Record<'postgres' | 'dynamodb', number>): void {
  serverTests('postgres')(
    `${TITLE} on Postgres`,
    async ({ endpoint }) => runOn(await connectPostgresViews({ url: endpoint, warn() {} }), seeds.postgres, 15),
    MS_MAX,
  );

  serverTests('dynamodb')(
    `${TITLE} on DynamoDB`,
    async ({ endpoint }) => {
      const table = (await dynamodbFoldEnv(endpoint))['FOLD_VIEWS_TABLE']!;
      const place = { endpoint, region: 'us-east-1', credentials: { accessKeyId: 'e2e', secretAccessKey: 'e2e' } };
      await runOn(
        await connectDynamodbViews({ ...place, table, sleeper: systemSleeper, random: new SeededRandom(2) }),
        seeds.dynamodb,
        12,
      );
    },
    MS_MAX,
  );
}
