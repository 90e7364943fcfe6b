import { Fault, highest } from '@tidemark/kernel';
import type { DocumentPage, ScanPage, ScanRequest, ScanRow, Views } from '@tidemark/views';
import type { QueryWarning } from '@tidemark/wire';
import { shortestSpelling } from '../totals/decimal.ts';
import {
  absentFieldText,
  findWarnings,
  equalNumbersIn,
  equalNumbersText,
  figureWarnings,
  shortenedText,
  tieWarnings,
} from '../totals/warnings.ts';
import { isTooLong } from '../totals/group-id.ts';
import { BODY } from '../totals/total.ts';
import { FiguresParser } from './figures-parser.ts';
import type { Key, Plan } from './plan.ts';
import { ASK_FOR_LESS, Rows } from './rows.ts';
import { arrivalsSinceMs } from './scope.ts';
import { Seeker, findInnerRange, isWorthSkipping } from './seek.ts';

const FIRST_PAGE = 32;
const PAGE_MAX = 1024;
/** A field that none of about this many groups has is taken for a mistake, and not for an optional one. */
const SAMPLE_GROUPS = 10_000;
/** For each stream. Only matching groups count, so that a refusal says nothing about other customers. */
const GROUPS_MAX = 1_000_000;
const TOO_MANY_GROUPS =
  'the query matches more than 1,000,000 groups in one stream: use a total with fewer fields or longer periods, or ' +
  ASK_FOR_LESS;

/** Reads the groups that a query asks for, and adds them to its rows. */
export class Scan {
  readonly rows: Rows;
  groupsRead = 0;
  undated = 0n;
  /** The undated events that may have arrived since the range began. Earlier ones concern an earlier invoice. */
  recentUndated = 0n;
  lastSeq = 0n;
  /** A warning about groups that the filter left out although they have the same number, such as 42.0 for 42. */
  nearMiss: QueryWarning | null = null;
  readonly plan: Plan;
  /** For each position in `by`, the events in the rows whose value there is null or empty. */
  readonly ungrouped: bigint[];
  readonly #figures: FiguresParser;
  readonly #groupsMax: number;
  readonly #firstPage: number;
  readonly #sinceMs: number;
  /** For each filter, its values that are numbers, by their shortest spelling. */
  readonly #numbers: readonly ReadonlyMap<Key, string>[];
  /** The positions in `by` at which a matching group has a value. */
  readonly #present = new Set<number>();
  #matched = 0;
  #shortened = 0n;

  constructor(
    plan: Plan,
    { groupsMax = GROUPS_MAX, firstPage = FIRST_PAGE }: { groupsMax?: number; firstPage?: number } = {},
  ) {
    this.plan = plan;
    this.#figures = new FiguresParser(plan.total);
    this.#groupsMax = groupsMax;
    this.#firstPage = firstPage;
    this.ungrouped = plan.total.by.map(() => 0n);
    this.#sinceMs = arrivalsSinceMs(plan);
    this.rows = new Rows(plan);
    this.#numbers = plan.filters.map((filter) => {
      const texts = filter?.kind === 'values' ? [...filter.values].filter((key) => key !== null) : [];
      return new Map(texts.map((text) => [shortestSpelling(text), text] as const).filter(([key]) => key !== null));
    });
  }

  /** Calls `afterPage` between pages, which may throw to end the scan. `partition` is the stream's number, or 0. */
  async read(
    views: Pick<Views, 'documents' | 'scan'>,
    stream: string,
    partition: number,
    afterPage: () => Promise<void>,
  ): Promise<void> {
    const seeker = new Seeker(this.plan);
    // A rare spelling such as 42.00 is noticed only if a page includes it, so such queries page alike in every store.
    const hasNumbers = this.#numbers.some((numbers) => numbers.size > 0);
    const innerRange = hasNumbers ? undefined : findInnerRange(this.plan);
    const kind = this.plan.total.rule.name;
    const matchedMax = this.#matched + this.#groupsMax;
    let range = innerRange;
    let size = this.#firstPage;
    for (let after = seeker.next(null); after !== undefined;) {
      const { rows, next } = await readPage(views, { stream, kind, field: BODY, after, limit: size, range });
      this.groupsRead += rows.length;
      const matches = rows.map((row) => this.#add(row, partition));
      if (this.#matched > matchedMax) throw new Fault('invalid', TOO_MANY_GROUPS);
      await afterPage();
      after = next === null ? undefined : seeker.next(next);
      // Where the wanted groups are close together, reading on is cheaper than a request for each jump.
      const runs = matches.filter((isMatch, nth) => isMatch && !matches[nth - 1]).length;
      size = after === next || runs > size / FIRST_PAGE ? Math.min(2 * size, PAGE_MAX) : FIRST_PAGE;
      range = innerRange && isWorthSkipping(this.plan, innerRange, rows) ? innerRange : undefined;
    }
  }

  /** Signs that the rows are not what their reader expects. They concern only the groups that were asked for. */
  warnings(): QueryWarning[] {
    const { total } = this.plan;
    const warnings = [...figureWarnings(total, this.rows.sum()), ...tieWarnings(this.rows.tiedFields())];
    if (this.recentUndated > 0n) {
      const what = `the rows leave out matching events that have no time: ${this.recentUndated}`;
      const message = `${what} (send them again with a time and a new id)`;
      warnings.unshift({ cause: 'undated', count: this.recentUndated, message });
    }
    if (this.#shortened > 0n)
      warnings.push({ cause: 'shortened', count: this.#shortened, message: shortenedText(total) });
    const spellings = [...this.rows.valueSets()].flatMap(([at, values]) =>
      Array.from(equalNumbersIn(values), (pair) => equalNumbersText(total.by[at]!.name, pair)),
    );
    if (spellings[0] !== undefined)
      warnings.push({ cause: 'spellings', count: BigInt(spellings.length), message: spellings[0] });
    return warnings;
  }

  /**
   * Signs of a misspelt field in the table file, which would look like no usage. It reads groups outside the query, so
   * the result is not for customers.
   */
  async definitionDoubts(
    views: Pick<Views, 'documents'>,
    stream: string,
    pause: () => Promise<void>,
  ): Promise<string[]> {
    const { total, filters, keys, distinct } = this.plan;
    const isEmpty = this.#matched === 0;
    let unseen = [...total.by.keys()].filter((at) => {
      const isUsed = isEmpty ? filters[at] !== null : keys.includes(at) || distinct.includes(at);
      return isUsed && total.by[at]!.periods === null && !this.#present.has(at);
    });
    if (unseen.length === 0 && !(isEmpty && total.where.length > 0)) return [];
    let after: string | null = null;
    let sampled = 0;
    do {
      const page: DocumentPage = await views.documents(stream, total.rule.name, after, sampled ? PAGE_MAX : FIRST_PAGE);
      const groups = page.documents.map(({ id, fields }) => total.keysOf(id, fields.get(BODY)!.members.get('')!.value));
      unseen = unseen.filter((at) => groups.every((group) => group[at] === null));
      sampled += groups.length;
      after = page.next;
      await pause();
    } while (after !== null && unseen.length > 0 && sampled < SAMPLE_GROUPS);
    return sampled === 0
      ? findWarnings(total, [], true)
      : unseen.map((at) => absentFieldText(total.by[at]!.field!.text));
  }

  /** Returns whether the group matches. */
  #add([id, value, seq]: ScanRow, partition: number): boolean {
    const { total, filters, window, keys: grouped, distinct } = this.plan;
    const keys = total.keysOf(id, value);
    const match = this.#match(keys);
    if (match === false) return false;
    const figures = this.#figures.parse(value, partition);
    if (match !== true) {
      const { message = match.nearMiss, count = 0n } = this.nearMiss ?? {};
      this.nearMiss = { cause: 'spellings', count: count + figures.count, message };
      return false;
    }
    this.#matched++;
    for (const [at, key] of keys.entries()) if (key !== null) this.#present.add(at);
    this.lastSeq = highest(this.lastSeq, seq);
    if (isTooLong(id) && [...grouped, ...distinct].some((at) => isTooLong(`${keys[at]}…`)))
      this.#shortened += figures.count;
    const needsTime = (at: number) => filters[at]?.kind === 'range' || (window !== null && at === total.timeAt);
    if (keys.some((key, at) => key === null && needsTime(at))) this.#addUndated(keys, figures.count);
    else {
      this.rows.add(keys, figures, value.length);
      for (const [at, key] of keys.entries()) if (!key) this.ungrouped[at]! += figures.count;
    }
    return true;
  }

  #addUndated(keys: readonly Key[], events: bigint): void {
    const arrival = keys[this.plan.total.arrivalAt] ?? null;
    this.undated += events;
    if (arrival === null || Date.parse(arrival) >= this.#sinceMs) this.recentUndated += events;
  }

  #match(keys: readonly Key[]): boolean | { readonly nearMiss: string } {
    let nearMiss: string | null = null;
    for (const [at, filter] of this.plan.filters.entries()) {
      const key = keys[at] ?? null;
      if (filter?.kind === 'range' && key !== null) {
        const ms = Date.parse(key);
        if (ms < filter.fromMs || ms >= filter.toMs) return false;
      } else if (filter?.kind === 'values' && !filter.values.has(key)) {
        const asked = key === null ? undefined : this.#numbers[at]!.get(shortestSpelling(key));
        if (asked === undefined) return false;
        nearMiss = equalNumbersText(this.plan.total.by[at]!.name, [asked, key!]);
      }
    }
    return nearMiss === null || { nearMiss };
  }
}

async function readPage(views: Pick<Views, 'documents' | 'scan'>, request: ScanRequest): Promise<ScanPage> {
  if (views.scan) return views.scan(request);
  const { stream, kind, field, after, limit } = request;
  const { documents, next } = await views.documents(stream, kind, after, limit);
  const rows = documents.map(({ id, fields }): ScanRow => {
    const { value, version } = fields.get(field)!.members.get('')!;
    return [id, value, version.seq];
  });
  return { rows, next };
}
