import { calm, stormy, strengths, type Weather } from '../dynamo/weather.ts';
import type { Choices } from '../scheduler/choices.ts';

export interface LifetimeCase {
  readonly name: string;
  readonly about: string;
  /** Relays of other makes write too: one takes its seqs by ADD, one stores an op at a time. */
  readonly hasOthers?: boolean;
  readonly losesCounter?: boolean;
  /** The registry of a backup may have cut ops that its ops table never had. */
  readonly isAhead?: boolean;
  /** An operator has values of ops replaced, in requests that relays may die of. */
  readonly forgets?: boolean;
  readonly timeline?: 'new tables' | 'same tables';
}

export const LIFETIME_CASES: readonly LifetimeCase[] = [
  { name: 'lifetime-cut', about: 'two relays cut, stall and die; the counter is lost', losesCounter: true },
  { name: 'lifetime-late', about: 'a cut beside relays of other makes, whose ops come late', hasOthers: true },
  {
    name: 'lifetime-reused',
    about: 'the counter is lost, and relays of other makes take the seqs of cut ops',
    hasOthers: true,
    losesCounter: true,
  },
  { name: 'lifetime-restore', about: 'two restores, of torn backups or of one backup', timeline: 'new tables' },
  {
    name: 'lifetime-ahead',
    about: 'two restores whose registry has cut ops that the ops table lacks',
    timeline: 'new tables',
    isAhead: true,
  },
  { name: 'lifetime-timeline', about: 'a timeline begins in the tables of running relays', timeline: 'same tables' },
  { name: 'lifetime-forget', about: 'ops are rewritten while two relays cut, sweep, stall and die', forgets: true },
  {
    name: 'lifetime-forget-restore',
    about: 'two restores of backups that are older than the rewritten archive',
    timeline: 'new tables',
    forgets: true,
  },
];

export interface Plan extends LifetimeCase {
  readonly weather: Weather;
  readonly rule: { readonly then: 'archive' | 'delete' };
  readonly pageBytesMax: number;
}

export const oneOf = <T>(choices: Choices, all: readonly T[]): T => all[choices.pick(all.length)] as T;

/** A cut takes dozens of calls: if more of them ran out of time, nothing would be cut during a storm. */
const rough: Weather = { ...stormy, lostRequest: 0.002, lateRequest: 0.004, lostAnswer: 0.01 };
const brisk: Weather = { ...rough, requestMs: calm.requestMs, answerMs: [1, 10], showMs: [0, 150] };

export function planOf(one: LifetimeCase, choices: Choices): Plan {
  // The pause before a timeline assumes that a round is not on its way for longer.
  const lateMs = one.timeline === 'same tables' ? ([1000, 7000] as const) : stormy.lateMs;
  return {
    ...one,
    weather: { ...oneOf(choices, [rough, brisk]), lateMs, strength: oneOf(choices, strengths) },
    rule: {
      ...oneOf<object>(choices, [{ ops: 1 }, { ops: 8 }, { age: '2s' }]),
      then: oneOf(choices, ['archive', 'archive', 'delete'] as const),
    },
    pageBytesMax: oneOf(choices, [1500, 2 ** 20]),
  };
}
