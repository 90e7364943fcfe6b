import { Fault, highest } from '@tidemark/kernel';
import type { Document, Views } from '@tidemark/views';
import { shortestSpelling } from '../totals/decimal.ts';
import {
  absentFieldDoubts,
  doubtsAbout,
  equalNumbersIn,
  equalNumbersText,
  figureDoubts,
  shortenedText,
} from '../totals/doubts.ts';
import { isTooLong } from '../totals/group-id.ts';
import { BODY } from '../totals/total.ts';
import type { Key, Plan } from './plan.ts';
import { ASK_FOR_LESS, Rows } from './rows.ts';
import { Seeker } from './seek.ts';

const FIRST_PAGE = 32;
const PAGE_MAX = 1024;
/** Only matching groups count, so that a refusal says nothing about the groups of other customers. */
const GROUPS_MAX = 1_000_000;

/** Reads the groups that a query asks for, and adds them to its rows. */
export class Scan {
  readonly rows: Rows;
  groupsRead = 0;
  undated = 0n;
  lastSeq = 0n;
  /** A warning about a group that the filter left out although it has the same number, such as 42.0 for 42. */
  nearMiss: string | null = null;
  readonly #plan: Plan;
  /** For each filter, its values that are numbers, by their shortest spelling. */
  readonly #numbers: readonly ReadonlyMap<Key, string>[];
  /** The positions in `by` at which a matching group has a value. */
  readonly #present = new Set<number>();
  #matched = 0;
  #hasShortened = false;

  constructor(plan: Plan) {
    this.#plan = plan;
    this.rows = new Rows(plan);
    this.#numbers = plan.filters.map((filter) => {
      const texts = filter?.kind === 'values' ? [...filter.values].filter((key) => key !== null) : [];
      return new Map(texts.map((text) => [shortestSpelling(text), text] as const).filter(([key]) => key !== null));
    });
  }

  /** The end of the range of arrival, or null if later arrivals can change the rows. */
  get cutoff(): string | null {
    const { total, filters } = this.#plan;
    const filter = filters[total.by.findIndex(({ field }) => field === null)];
    return filter?.kind === 'range' && filter.toMs < Infinity ? new Date(filter.toMs).toISOString() : null;
  }

  /** Calls `afterPage` between pages, which may throw to end the scan. `partition` is the stream's number, or 0. */
  async read(
    views: Pick<Views, 'documents'>,
    stream: string,
    partition: number,
    afterPage: () => Promise<void>,
  ): Promise<void> {
    const seeker = new Seeker(this.#plan);
    let size = FIRST_PAGE;
    for (let after = seeker.next(null); after !== undefined;) {
      const { documents, next } = await views.documents(stream, this.#plan.total.rule.name, after, size);
      this.groupsRead += documents.length;
      const matches = documents.map((document) => this.#add(document, partition));
      await afterPage();
      after = next === null ? undefined : seeker.next(next);
      // Where the wanted groups are close together, reading on is cheaper than a request for each jump.
      const runs = matches.filter((isMatch, nth) => isMatch && !matches[nth - 1]).length;
      size = after === next || runs > size / FIRST_PAGE ? Math.min(2 * size, PAGE_MAX) : FIRST_PAGE;
    }
  }

  /** Signs that the rows are not what their reader expects. They concern only the groups that were asked for. */
  doubts(): string[] {
    const { total } = this.#plan;
    const doubts = figureDoubts(total, this.rows.sum());
    if (this.undated > 0n) doubts.unshift(`the rows leave out matching events that have no time: ${this.undated}`);
    if (this.#hasShortened) doubts.push(shortenedText(total));
    for (const [at, values] of this.rows.valueSets()) {
      const pair = equalNumbersIn(values);
      if (pair !== null) return [...doubts, equalNumbersText(total.by[at]!.name, pair)];
    }
    return doubts;
  }

  /**
   * Signs of a misspelt field in the table file, which would look like no usage. It reads groups outside the query, so
   * the result is not for customers.
   */
  async definitionDoubts(views: Pick<Views, 'documents'>, stream: string): Promise<string[]> {
    const { total, filters, keys, distinct } = this.#plan;
    const isEmpty = this.#matched === 0;
    const unseen = [...total.by.keys()].filter((at) => {
      const isUsed = isEmpty ? filters[at] !== null : keys.includes(at) || distinct.includes(at);
      return isUsed && total.by[at]!.periods === null && !this.#present.has(at);
    });
    if (unseen.length === 0 && !(isEmpty && total.where.length > 0)) return [];
    const { documents } = await views.documents(stream, total.rule.name, null, FIRST_PAGE);
    return documents.length === 0 ? doubtsAbout(total, [], true) : absentFieldDoubts(total, documents, unseen);
  }

  /** Returns whether the group matches. */
  #add({ id, fields }: Document, partition: number): boolean {
    const { total, filters, window, keys: grouped, distinct } = this.#plan;
    const { value, version } = fields.get(BODY)!.members.get('')!;
    const keys = total.keysOf(id, value);
    if (!this.#matches(keys)) return false;
    if (++this.#matched > GROUPS_MAX)
      throw new Fault(
        'invalid',
        `the query matches more than 1,000,000 groups: use a total with fewer fields or longer periods, or ${ASK_FOR_LESS}`,
      );
    for (const [at, key] of keys.entries()) if (key !== null) this.#present.add(at);
    this.lastSeq = highest(this.lastSeq, version.seq);
    this.#hasShortened ||= isTooLong(id) && [...grouped, ...distinct].some((at) => isTooLong(`${keys[at]}…`));
    const needsTime = (at: number) => filters[at]?.kind === 'range' || (window !== null && at === total.timeAt);
    const figures = total.figuresOf(value, partition);
    if (keys.some((key, at) => key === null && needsTime(at))) this.undated += figures.count;
    else this.rows.add(keys, figures, value.length);
    return true;
  }

  #matches(keys: readonly Key[]): boolean {
    let nearMiss: string | null = null;
    for (const [at, filter] of this.#plan.filters.entries()) {
      const key = keys[at] ?? null;
      if (filter?.kind === 'range' && key !== null) {
        const ms = Date.parse(key);
        if (ms < filter.fromMs || ms >= filter.toMs) return false;
      } else if (filter?.kind === 'values' && !filter.values.has(key)) {
        const asked = key === null ? undefined : this.#numbers[at]!.get(shortestSpelling(key));
        if (asked === undefined) return false;
        nearMiss = equalNumbersText(this.#plan.total.by[at]!.name, [asked, key!]);
      }
    }
    this.nearMiss ??= nearMiss;
    return nearMiss === null;
  }
}
