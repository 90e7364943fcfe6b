import type { Projection } from '../projections/projection.ts';
import { ACCOUNT, type Entry, ProjectionRig } from './projections.ts';

export const EMITTED = '0.account_emitted';

/** A module whose `account` emits its key, its new state and `code` whenever a digit is added. */
export function emitting(code = '', members: Partial<Projection<string, Entry>> = {}): object {
  const emit: Projection<string, Entry>['emit'] = ({ data: { key, after } }) =>
    after !== null && /\d$/.test(after) ? { told: `${key}${after}${code}` } : null;
  return { projections: [{ ...ACCOUNT, emit, ...members }] };
}

export class EmitRig extends ProjectionRig {
  /** Paused projections wait before each attempt, so this takes more turns. */
  override async run(): Promise<void> {
    for (let round = 0; round < 3; round++) await super.run();
  }

  /** The records of `emitting` in the order of the log, separated by spaces. */
  told(stream = EMITTED): string {
    const ops = this.opLog.streams.get(stream)?.ops ?? [];
    return ops.map(({ op }) => JSON.parse(op.value!).told).join(' ');
  }
}
