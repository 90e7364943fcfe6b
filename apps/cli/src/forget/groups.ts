// A part of the second pass over a table: it finds the totals and documents whose groups would be split or joined.
import { isEventOf, type RecordField } from '@tidemark/wire';
import { isReplaceable, isWithin, type RecordValue, valuesIn } from '@tidemark/wire/forget';
import type { People, Person, PersonMatch } from './people.ts';
import type { ForgetRequest } from './request.ts';
import { type ForgetSource, mayHaveAnyOf, type SourceOp } from './sources.ts';

/** A field of a total's `by`, or the table's `entity`. */
export interface GroupField {
  /** The name of the total or the table, as `--accept` takes it. */
  readonly name: string;
  readonly field: RecordField;
}

interface Watched extends GroupField {
  /** The person of each replaced value. */
  readonly owners: Map<string, Person>;
  isShared: boolean;
  hasSeveral: boolean;
}

/** A group may move to a stand-in as a whole. Any other change of groups changes a figure. */
export class GroupCheck {
  /** The replaced values of these fields that somebody else has too. */
  readonly shared = new Set<string>();
  readonly #request: ForgetRequest;
  readonly #people: People;
  readonly #watched: readonly Watched[];
  readonly #mayHaveValue: (record: string | null) => boolean;

  constructor(request: ForgetRequest, people: People, fields: readonly GroupField[]) {
    this.#request = request;
    this.#people = people;
    this.#watched = fields.map((field) => this.#watch(field)).filter(({ owners }) => owners.size > 0);
    this.#mayHaveValue = mayHaveAnyOf(this.#watched.flatMap(({ owners }) => [...owners.keys()]));
  }

  add({ stream, role }: ForgetSource, { seq, op }: SourceOp): void {
    if (this.#watched.length === 0 || role !== 'events' || !isEventOf(this.#request.table, op)) return;
    if (!this.#mayHaveValue(op.value)) return;
    const replaced = new Set(this.#people.at(stream, seq).flatMap(({ values }) => values.map(({ nth }) => nth)));
    const others = valuesIn(op.value!).filter(({ nth }) => !replaced.has(nth));
    for (const watched of this.#watched)
      for (const text of textsAt(others, watched.field)) if (watched.owners.has(text)) this.#share(watched, text);
  }

  findRefusals(): string[] {
    const { table, accepted } = this.#request;
    const changed = this.#watched.filter(
      ({ name, isShared, hasSeveral }) => (isShared || hasSeveral) && !accepted.has(name),
    );
    return changed.map(({ name, field, isShared }) => {
      const what = name === table ? `the documents of ${name} are named` : `the total ${name} is grouped`;
      const why = isShared ? 'other people have the same value there' : 'a person has several values there';
      const fix = `leave it out of --fields, name narrower fields, or add ${accepted.suggest(name)}`;
      return `${what} by ${field.text}, and would change, because ${why}: ${fix}`;
    });
  }

  #watch(group: GroupField): Watched {
    const watched: Watched = { ...group, owners: new Map(), isShared: false, hasSeveral: false };
    const textsOf = ({ values }: PersonMatch): string[] => textsAt(values, group.field);
    for (const person of this.#people.all) {
      // A repeated run must pass, although the person then has both the stand-in and an old value.
      if (person.hasStandInAt(group.field.path)) continue;
      const groups = person.matches.filter(({ source }) => source.role === 'events').map(textsOf);
      const filled = groups.filter((texts) => texts.length > 0);
      if (new Set(filled.map((texts) => JSON.stringify(texts))).size > 1) watched.hasSeveral = true;
      for (const text of filled.flat())
        if (watched.owners.getOrInsert(text, person) !== person) this.#share(watched, text);
    }
    return watched;
  }

  #share(watched: Watched, text: string): void {
    watched.isShared = true;
    this.shared.add(text);
  }
}

function textsAt(values: readonly RecordValue[], { path }: RecordField): string[] {
  return values.filter((value) => isReplaceable(value) && isWithin(value.place, path)).map(({ text }) => text);
}
