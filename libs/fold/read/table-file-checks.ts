import type { FoldRules, TotalRule } from '@tidemark/tables';
import type { StoredMark, Views } from '@tidemark/views';
import type { Partitions, Rules } from '../epochs/partitions.ts';
import type { RebuildObstacle } from '../epochs/table-step.ts';
import { definitionIn } from '../totals/revisions.ts';
import { heldBackText } from '../totals/uncounted.ts';
import { describeDisagreement } from './disagreement.ts';

/** What the file of a stream's table defines, and why the stream does not follow it. */
export class TableFileChecks {
  readonly #partitions: Partitions;
  readonly #views: Pick<Views, 'marksOf'>;

  constructor(partitions: Partitions, views: Pick<Views, 'marksOf'>) {
    this.#partitions = partitions;
    this.#views = views;
  }

  /** Returns null if there is no valid file. */
  async rulesOf(stream: string): Promise<FoldRules | null> {
    return validOf(await this.#partitions.rulesOf(stream));
  }

  async ruleOf(stream: string, name: string): Promise<TotalRule | undefined> {
    return (await this.rulesOf(stream))?.totals.find((rule) => rule.name === name);
  }

  /** Returns null if the epoch has the totals of the file, or a rebuild is about to bring them. */
  async findDisagreement(stream: string, mark: StoredMark): Promise<string | null> {
    const rules = await this.#partitions.rulesOf(stream);
    return describeDisagreement(rules, mark, await this.readObstacle(stream, rules)) ?? this.findHeldBack(stream);
  }

  /** Says why the rebuild of the stream's table is held back, or returns null if it is not. */
  async findHeldBack(stream: string): Promise<string | null> {
    const states = await this.#views.marksOf([stream, ...(await this.#partitions.siblingsOf(stream))]);
    const builds = states.map(({ build }) => build);
    return heldBackText(this.#partitions.tableOf(stream), builds);
  }

  /** What keeps the stream, or another one of its table, from following the file. */
  async readObstacle(stream: string, rules: Rules): Promise<RebuildObstacle | null> {
    return (await this.#partitions.readObstacle(stream, rules)) ?? this.#partitions.obstacleOf(stream);
  }
}

export const validOf = (rules: Rules | 'unknown'): FoldRules | null => (typeof rules === 'string' ? null : rules);

export const namesIn = (mark: StoredMark): string[] => definitionIn(mark)?.totals.map(({ name }) => name) ?? [];
