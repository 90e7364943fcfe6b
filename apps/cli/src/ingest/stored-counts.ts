import { minus } from '@tidemark/fold/decimal';
import type { Event, Figures, Group, Placed, Total } from '@tidemark/fold/total';
import { type JsonValue, readJson, writeJson } from '@tidemark/wire';
import { type Api, segment, streamRoute } from '../kit/api.ts';
import { Problem } from '../kit/terminal.ts';
import type { Identified } from './ids.ts';
import type { Objection } from './times.ts';

const GROUPS_PER_PERIOD = 4;
const LOOKUPS_MAX = 500;
const LOOKUP_MS_MAX = 3000;

/** A group that had events before the import. */
interface Sample {
  readonly period: string;
  readonly stored: Figures;
  /** The figures of the file's new rows. */
  readonly added: Group;
  /** The line of the first of those rows. */
  line: number;
}

/**
 * Compares a file's new rows with what a total had before, in a few groups of each period. That finds changed rows in
 * periods where the file has no duplicates to compare them with.
 */
export class StoredGroups {
  readonly #fold: Api;
  readonly #route: string;
  readonly #total: Total;
  readonly #samples = new Map<string, Sample>();
  readonly #seenPeriods = new Set<string>();
  readonly #periodsWithDuplicates = new Set<string>();
  #lookupsLeft = LOOKUPS_MAX;

  /** Returns null unless a total has sums, and groups by the time of a row but not by its arrival. */
  static create(fold: Api, stream: string, totals: readonly Total[]): StoredGroups | null {
    const total = totals.find(({ timeAt, arrivalAt, rule }) => timeAt >= 0 && arrivalAt < 0 && rule.sum.length > 0);
    return total === undefined ? null : new StoredGroups(fold, stream, total);
  }

  private constructor(fold: Api, stream: string, total: Total) {
    this.#fold = fold;
    this.#route = `${streamRoute(stream)}/documents/${segment(total.rule.name)}`;
    this.#total = total;
  }

  /** Call this before the rows are posted. It reads only new periods, to which the file has not added anything yet. */
  async sample(rows: readonly Identified[]): Promise<void> {
    if (this.#lookupsLeft === 0) return;
    const periods = new Map<string, Map<string, Group>>();
    for (const { text } of rows) {
      const place = this.#place(readJson(text));
      if (place === null || this.#seenPeriods.has(place.period)) continue;
      const { placed, period } = place;
      const groups = periods.get(period) ?? new Map<string, Group>();
      if (groups.size < GROUPS_PER_PERIOD) groups.set(placed.id, this.#total.begin(placed));
      periods.set(period, groups);
    }
    for (const [period, groups] of periods) {
      this.#seenPeriods.add(period);
      for (const added of groups.values()) {
        const stored = await this.#fetchFigures(added.id);
        if (stored !== null) this.#samples.set(added.id, { period, stored, added, line: Infinity });
      }
    }
  }

  addNew(line: number, record: JsonValue): void {
    const place = this.#samples.size > 0 ? this.#place(record) : null;
    const sample = place && this.#samples.get(place.placed.id);
    if (!place || !sample) return;
    this.#total.add(sample.added, place.event, place.placed);
    sample.line = Math.min(sample.line, line);
  }

  addDuplicate(record: JsonValue): void {
    const place = this.#place(record);
    if (place !== null) this.#periodsWithDuplicates.add(place.period);
  }

  /** Call this after the last row. */
  findWarning(): Objection | null {
    const samples = [...this.#samples.values()].filter(
      ({ period, added }) => added.count > 0n && !this.#periodsWithDuplicates.has(period),
    );
    const total = `the total ${this.#total.rule.name}`;
    if (this.#periodsWithDuplicates.size > 0) {
      const message =
        `${total} already had events in the period and group of this new row, which the file does not repeat. ` +
        'If the export has changed them, they count twice: remove the old ones with tidemark table void';
      return warningAt(samples, message);
    }
    // Another source may have usage in the same groups, but hardly the same figures in most of them.
    const equal = samples.filter(({ stored, added }) => this.#areEqual(stored, added));
    const message =
      `no row is a duplicate, but ${total} already had the count and sums of the new rows in ${equal.length} of ` +
      `${samples.length} compared groups. If the file repeats an earlier one in another form, as after a ` +
      'spreadsheet has saved it, those rows count twice: remove one version with tidemark table void';
    return 2 * equal.length > samples.length ? warningAt(equal, message) : null;
  }

  /** Returns null for a record that the total leaves out, or that has no time. */
  #place(record: JsonValue): { event: Event; placed: Placed; period: string } | null {
    const event = { seq: 0n, record, arrivedAt: '' };
    const placed = this.#total.place(event);
    const start = placed?.values[this.#total.timeAt] ?? null;
    return placed === null || start === null ? null : { event, placed, period: writeJson(start) };
  }

  /** Sums are compared as numbers, so 0.80 equals 0.8. */
  #areEqual(stored: Figures, added: Figures): boolean {
    const hasEqualSums = this.#total.rule.sum.every((_, at) => {
      const [a, b] = [stored.results[at], added.results[at]];
      return a && b ? minus(a, b).units === 0n : a === b;
    });
    return stored.count === added.count && hasEqualSums;
  }

  /** An import needs neither a fold-worker nor the permission to read, so a failure only ends the lookups. */
  async #fetchFigures(id: string): Promise<Figures | null> {
    if (this.#lookupsLeft === 0) return null;
    this.#lookupsLeft--;
    try {
      const response = await this.#fold.send('GET', `${this.#route}/${segment(id)}`, { timeoutMs: LOOKUP_MS_MAX });
      if (response.status === 404) return null;
      if (response.status !== 200) throw this.#fold.refusal(response);
      const { fields } = this.#fold.verbatimOf<{ fields: { body: object } }>(response);
      return this.#total.figuresOf(JSON.stringify(fields.body));
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      this.#lookupsLeft = 0;
      return null;
    }
  }
}

const warningAt = (samples: readonly Sample[], message: string): Objection | null =>
  samples.length === 0 ? null : { line: Math.min(...samples.map(({ line }) => line)), message };
