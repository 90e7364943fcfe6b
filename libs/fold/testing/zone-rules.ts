import type { JsonValue } from '@tidemark/wire';
import { Periods } from '../totals/periods.ts';

/**
 * Stands in for a Node with other zone rules. During `work`, the periods of each zone in `rules` are named as in the
 * zone that it maps to. Replacing `Intl` would not do, because a process keeps its totals and their offsets.
 */
export async function withZoneRules(rules: Readonly<Record<string, string>>, work: () => Promise<void>): Promise<void> {
  const { startOf } = Periods.prototype;
  Periods.prototype.startOf = function (this: Periods, value: JsonValue): string | null {
    const zone = rules[this.zone];
    return startOf.call(zone === undefined ? this : new Periods(this.every, zone), value);
  };
  try {
    await work();
  } finally {
    Periods.prototype.startOf = startOf;
  }
}
