import { jsonSpan } from '@tidemark/wire';
import { findDecimalMarks } from '../input/csv/cells.ts';
import { splitMoney } from '../input/money.ts';

/**
 * Finds the decimal mark that the texts in some fields of a file prove. Proof is a number with a comma and one reading.
 * A field with an ambiguous number needs its own proof, and no number may fit only the other mark.
 */
export class DecimalMarkProof {
  readonly #fields: { readonly path: readonly string[]; hasProof: boolean; needsProof: boolean }[];
  #possible: readonly ('comma' | 'point')[] = ['comma', 'point'];

  constructor(paths: readonly (readonly string[])[]) {
    this.#fields = paths.map((path) => ({ path, hasProof: false, needsProof: false }));
  }

  get mark(): 'comma' | 'point' | undefined {
    if (this.#fields.some(({ needsProof, hasProof }) => needsProof && !hasProof)) return undefined;
    return this.#fields.some(({ hasProof }) => hasProof) ? this.#possible[0] : undefined;
  }

  /** A row that will fail, such as a remark below the table, may contradict a mark but not prove one. */
  add(record: string, mayProve: boolean): void {
    for (const field of this.#fields) {
      const span = jsonSpan(record, field.path);
      if (span === null || record[span.start] !== '"') continue;
      const { number } = splitMoney(JSON.parse(record.slice(span.start, span.end)) as string);
      const marks = findDecimalMarks(number);
      if (marks.length > 0) this.#possible = this.#possible.filter((mark) => marks.includes(mark));
      field.hasProof ||= mayProve && marks.length === 1 && number.includes(',');
      field.needsProof ||= marks.length === 2 && /[.,]/.test(number);
    }
  }
}
