import { quoteJson } from '@tidemark/wire';

/** The first member of a stored group that has its days (see MonthDays). No reader may see it. */
export class DaysMember {
  readonly #opening: string;

  /** No other member of the total's bodies may have this name. */
  constructor(name: string) {
    this.#opening = `{${quoteJson(name)}:"`;
  }

  /** `days` must need no escapes in a JSON string. */
  addTo(body: string, days: string): string {
    return `${this.#opening}${days}",${body.slice(1)}`;
  }

  /** Returns the text of the days, or null if the body has none. */
  readFrom(body: string): string | null {
    const end = this.#findEnd(body);
    return end < 0 ? null : body.slice(this.#opening.length, end);
  }

  /** Returns the body as it is shown, and as a total without days writes it. */
  removeFrom(body: string): string {
    const end = this.#findEnd(body);
    return end < 0 ? body : `{${body.slice(end + '",'.length)}`;
  }

  #findEnd(body: string): number {
    return body.startsWith(this.#opening) ? body.indexOf('"', this.#opening.length) : -1;
  }
}
