/** A table gets one event a day. Node is updated on 10 October, and the offset of the total's zone changes with it. */
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { FoldWorker, Queries, findDocuments } from '@tidemark/fold';
import { LeapingTime, MemoryTables, aTotal, anEvent, field, rest, withZoneRules } from '@tidemark/fold/testing';
import { SeededRandom } from '@tidemark/kernel/testing';
import { MemoryOpStore } from '@tidemark/op-store/testing';
import { systemClock, systemSleeper } from '@tidemark/service-kit';
import type { PeriodUnit, TotalRule } from '@tidemark/tables';
import { type Views, parseWhere } from '@tidemark/views';
import type { QueryParameters } from '@tidemark/wire';

export const TITLE = 'QRY-1: a day or month that other zone rules have named belongs to its date';
export const TIMEOUT_MS = 120_000;

/** Its offset is +09:00. */
const ZONE = 'Asia/Tokyo';
const OLD_RULES = { falls: 'Etc/GMT-10', rises: 'Etc/GMT-8' };
const OCTOBER = { from: '2026-10-01', to: '2026-11-01' };

const time = (every: PeriodUnit) => ({ kind: 'period', field: field('time'), every, zone: ZONE }) as const;
const arrival = (every: PeriodUnit) => ({ ...time(every), field: null });
const DAILY = aTotal('usage', { by: [time('day'), 'customer', arrival('day')] });
const LAYOUTS: Record<string, TotalRule[]> = {
  plain: [DAILY],
  customer_first: [aTotal('usage', { by: ['customer', time('day'), arrival('day')] })],
  rollups: [
    DAILY,
    aTotal('by_month', { by: [time('month'), 'customer', arrival('month')] }),
    aTotal('summary', { by: [time('day'), arrival('day')] }),
  ],
};

const listDates = (month: string, first: number, last: number): string[] =>
  Array.from({ length: last - first + 1 }, (_, nth) => `2026-${month}-${String(first + nth).padStart(2, '0')}`);
const BEFORE_UPDATE = [...listDates('09', 1, 30), ...listDates('10', 1, 10)];
/** The last event is late, so 7 October has a group with each offset. */
const AFTER_UPDATE = [...listDates('10', 11, 31), ...listDates('11', 1, 2), '2026-10-07'];

const windowRow = (date: string, count: number) => ({ time: `${date}T00:00:00+09:00`, count });
const CASES: [QueryParameters, object[]][] = [
  [OCTOBER, [{ count: 32 }]],
  [{ ...OCTOBER, by: 'customer' }, [{ customer: 'acme', count: 32 }]],
  [{ ...OCTOBER, where: '{"customer":"acme"}' }, [{ count: 32 }]],
  [{ to: '2026-10-01' }, [{ count: 30 }]],
  [{ from: '2026-09-17', to: '2026-11-02', by: 'customer' }, [{ customer: 'acme', count: 14 + 32 + 1 }]],
  [{ arrived_from: '2026-10-01', arrived_to: '2026-11-01' }, [{ count: 32 }]],
  [{ window: 'month' }, [windowRow('2026-09-01', 30), windowRow('2026-10-01', 32), windowRow('2026-11-01', 2)]],
  [{ from: '2026-10-07', to: '2026-10-09', window: 'day' }, [windowRow('2026-10-07', 2), windowRow('2026-10-08', 1)]],
];

/** Filters on the groups as documents, each with the dates that it selects. */
const FILTERS: [object, string[]][] = [
  [{ from: '2026-10-07', to: '2026-10-09' }, ['2026-10-07', '2026-10-07', '2026-10-08']],
  [{ from: '2026-10-01T00:30', to: '2026-10-03T00:30:00+09:00' }, ['2026-10-02', '2026-10-03']],
];

/** Closes the views afterwards. */
export const checkZoneRules = (views: Views): Promise<void> => checkOn(views).finally(() => views.close());

async function checkOn(views: Views): Promise<void> {
  for (const [offset, oldRules] of Object.entries(OLD_RULES))
    for (const [layout, totals] of Object.entries(LAYOUTS)) {
      const stream = `${offset}_${layout}.events`;
      const { notices } = await foldAcrossUpdate(views, stream, totals, oldRules);
      const queries = new Queries({ views, notices });
      for (const [parameters, rows] of CASES) {
        const { text } = await queries.run({ stream, name: 'usage', parameters });
        const request = { stream, parameters };
        expect({ request, ...JSON.parse(text) }).toMatchObject({ request, rows, warnings: [{ cause: 'zone-rules' }] });
      }
      for (const [range, dates] of FILTERS) {
        const where = parseWhere(JSON.stringify({ time: range }));
        const { text, warning } = await findDocuments(views, stream, 'usage', null, 100, where, notices);
        const { documents } = JSON.parse(text) as { documents: { fields: { body: { time: string } } }[] };
        const starts = documents.map(({ fields }) => fields.body.time);
        const found = starts.map((start) => start.slice(0, 10));
        expect({ stream, range, found, warning }).toEqual({ stream, range, found: dates, warning: null });
        expect(starts.at(-1)).not.toContain('+09:00');
      }
    }
}

async function foldAcrossUpdate(
  views: Views,
  stream: string,
  totals: TotalRule[],
  oldRules: string,
): Promise<FoldWorker> {
  const opStore = new MemoryOpStore();
  const changes = new MemoryChangeLog();
  const tables = new MemoryTables().put(stream, {
    table: 'events',
    revision: 1,
    indexed: [],
    documents: false,
    totals,
  });
  const world = { clock: systemClock, sleeper: systemSleeper, random: new SeededRandom(1) };
  const feed = new MemoryFeed(changes, new LeapingTime());
  const worker = new FoldWorker({ ...world, opStore, views, tables, feed, reducers: [], sweepMs: 0 });
  const fold = async (prefix: string, dates: readonly string[]): Promise<void> => {
    const events = dates.map((date) => {
      const noon = `${date}T03:00:00Z`;
      return anEvent(prefix + date, 1, { value: JSON.stringify({ customer: 'acme', time: noon }), wallClock: noon });
    });
    await opStore.append(stream, events);
    changes.announce(stream, await opStore.head(stream));
    await rest(worker);
  };
  await withZoneRules({ [ZONE]: oldRules }, () => fold('old', BEFORE_UPDATE));
  await fold('new', AFTER_UPDATE);
  return worker;
}
