import { BODY } from '../../conditions.ts';
import type { Document, Where } from '../../port.ts';
import { MemoryViews } from '../memory.ts';
import type { Mutants } from './harness.ts';

class TakesPointersForNames extends MemoryViews {
  protected override isMeant(document: Document, where: Where): boolean {
    const named = where.map((condition) => ({
      ...condition,
      field: condition.field.replace(/^\/(.*)/, (_, rest: string) => rest),
    }));
    return super.isMeant(document, named);
  }
}

class TakesEveryBodyForARecord extends MemoryViews {
  protected override isMeant(document: Document, where: Where): boolean {
    const body = document.fields.get(BODY);
    return super.isMeant(body ? { ...document, fields: new Map([[BODY, body]]) } : document, where);
  }
}

class MeetsBoundsApart extends MemoryViews {
  protected override isMeant(document: Document, where: Where): boolean {
    return where.every((condition) => super.isMeant(document, [condition]));
  }
}

class IgnoresNullInLists extends MemoryViews {
  protected override isMeant(document: Document, where: Where): boolean {
    return where.every(({ value }) => value !== '[null]') && super.isMeant(document, where);
  }
}

/** Decides by other texts than the stored ones. */
abstract class Misreads extends MemoryViews {
  protected abstract misread(value: string): string;

  protected override isMeant(document: Document, where: Where): boolean {
    const fields = [...document.fields].map(([name, { shape, members }]) => {
      const misread = [...members].map(
        ([tag, member]) => [tag, { ...member, value: this.misread(member.value) }] as const,
      );
      return [name, { shape, members: new Map(misread) }] as const;
    });
    return super.isMeant({ ...document, fields: new Map(fields) }, where);
  }
}

class RoundsDecimals extends Misreads {
  protected misread(value: string): string {
    return value.replaceAll(/\d+\.\d+(?=})/g, (digits) => String(Number(digits)));
  }
}

class MissesLongSpellings extends Misreads {
  protected misread(value: string): string {
    return value.length > 1000 && value.includes('\\u') ? 'null' : value;
  }
}

class TakesTheLastOfRepeated extends Misreads {
  protected misread(value: string): string {
    return value.replace(/"(\w+)":\d+,(?="\1":)/, '');
  }
}

/** Its index holds only the records that it wrote itself, or that existed when the index was set. */
class FindsOnlyWhatWasIndexed extends MemoryViews {
  #indexed: ReadonlySet<string> | null = null;

  override async setIndexes(): Promise<'done'> {
    this.#indexed = new Set([...this.store.rows.values()].flatMap((rows) => [...rows.keys()]));
    return 'done';
  }

  override async apply(...given: Parameters<MemoryViews['apply']>): Promise<void> {
    await super.apply(...given);
    if (this.#indexed !== null) await this.setIndexes();
  }

  protected override isMeant(document: Document, where: Where): boolean {
    return this.#indexed?.has(document.id) !== false && super.isMeant(document, where);
  }
}

export const filterMutants: Mutants = {
  takesPointersForNames: (store) => new TakesPointersForNames(store),
  takesEveryBodyForARecord: (store) => new TakesEveryBodyForARecord(store),
  meetsBoundsApart: (store) => new MeetsBoundsApart(store),
  ignoresNullInLists: (store) => new IgnoresNullInLists(store),
  roundsDecimals: (store) => new RoundsDecimals(store),
  missesLongSpellings: (store) => new MissesLongSpellings(store),
  takesTheLastOfRepeated: (store) => new TakesTheLastOfRepeated(store),
  findsOnlyWhatWasIndexed: (store) => new FindsOnlyWhatWasIndexed(store),
};
