import type { FoldRules, FoldTables, TotalRule, VoidRule } from '@tidemark/tables';
import type { StoredMark, Views } from '@tidemark/views';
import { type Op, memberField } from '@tidemark/wire';
import type { Choices } from '../scheduler/choices.ts';
import { anOp } from '../some-op.ts';

export const TABLE = 'rides';
const CUSTOMERS = 7;
const VOIDED = 'c0';
/** Rides from this fare on are voided too, so that other customers keep a part of theirs. */
const VOIDED_FARE = 800;
const VOIDS: VoidRule[] = [{ customer: VOIDED }, { fare: { gte: VOIDED_FARE } }].map((where) => ({
  where: JSON.stringify(where),
  arrivedFrom: null,
  arrivedTo: '2027-01-01T00:00:00.000Z',
}));

/** Whether the stream is a table of emitted records, or another one that only `emit` appends to. */
export const isOfEmit = (stream: string): boolean => /(emitted|~emit-starts)$/.test(stream);

/** An event whose fare has two digits after the point. */
export function randomRide(choices: Choices, opId: string): Op {
  const value = `{"customer":"c${choices.pick(CUSTOMERS)}","fare":${choices.pick(1000)}.${choices.pick(10)}5}`;
  return anOp({ opId, domain: 'event', targetKind: TABLE, targetId: opId, field: 'body', opType: 'set', value });
}

const total = (name: string, by: readonly string[]): TotalRule => ({
  name,
  where: null,
  by: by.map((member) => ({ kind: 'member', field: memberField(member) })),
  sum: [memberField('fare')],
  min: [],
  max: [],
});

/** The table of every stream. The newest revision has one more total than the one before, and may void some rides. */
export function simTables(streams: readonly string[], revision: number, voids: boolean): FoldTables {
  const totals = [total('per_customer', ['customer']), ...(revision > 0 ? [total('of_all', [])] : [])];
  const rules: FoldRules = {
    table: TABLE,
    revision,
    indexed: [],
    ordered: true,
    totals,
    ...(voids && revision > 0 && { void: VOIDS }),
  };
  return {
    rulesOf: (stream) => (isOfEmit(stream) ? null : rules),
    all: () => new Map(streams.map((stream) => [stream, rules])),
    watch: () => ({ close() {} }),
  };
}

/** Returns the revision of the table whose totals the epoch has, or -1 if it has none. */
export function totalsRevisionOf({ revisions }: StoredMark): number {
  return revisions.totals?.revision ?? -1;
}

export interface Ride {
  readonly seq: bigint;
  readonly customer: string;
  readonly cents: number;
}

/**
 * What is wrong with the totals that are shown beside the mark (TOT-1), or null if nothing is. Each must be the sum of
 * its rides up to its own seq, and that must leave out no ride up to the watermark.
 */
export async function problemOfTotals(
  views: Views,
  stream: string,
  mark: StoredMark,
  ops: ReadonlyMap<bigint, Op>,
  voids: boolean,
): Promise<string | null> {
  const rides = countedRides(ops, mark, voids);
  const totals = [
    {
      kind: 'per_customer',
      groups: Map.groupBy(rides, ({ customer }) => customer),
      head: (id: string) => `"customer":"${id}",`,
    },
    { kind: 'of_all', groups: Map.groupBy(rides, () => 'all'), head: () => '' },
  ];
  for (const { kind, groups, head } of totals.slice(0, totalsRevisionOf(mark) + 1)) {
    const { documents } = await views.documents(stream, kind, null, 1000);
    const shown = new Map(documents.map(({ id, fields }) => [id, fields.get('body')?.members.get('')]));
    for (const id of new Set([...groups.keys(), ...shown.keys()])) {
      const member = shown.get(id);
      const isDue = ({ seq }: Ride) => seq <= mark.watermark.foldedThrough || seq <= (member?.version.seq ?? 0n);
      const due = groups.get(id)?.filter(isDue) ?? [];
      const wanted = due.length === 0 ? undefined : `{${head(id)}"count":${due.length},"sum":{"fare":${fareOf(due)}}}`;
      if (member?.value !== wanted)
        return `${kind} ${id} is ${member?.value} at the mark ${mark.watermark.foldedThrough}, not ${wanted}`;
    }
  }
  return null;
}

/** Returns the rides that the epoch has not voided. */
export function countedRides(ops: ReadonlyMap<bigint, Op>, mark: StoredMark, voids: boolean): Ride[] {
  return ridesIn(ops, hasVoids(mark, voids));
}

/** `voids` is that of the plan. */
export const hasVoids = (mark: StoredMark, voids: boolean): boolean => voids && totalsRevisionOf(mark) > 0;

export function ridesIn(ops: ReadonlyMap<bigint, Op>, withoutVoided: boolean): Ride[] {
  const all = [...ops].flatMap(([seq, op]) => (op.domain === 'event' ? [rideOf(seq, op)] : []));
  return withoutVoided ? all.filter(({ customer, cents }) => customer !== VOIDED && cents < 100 * VOIDED_FARE) : all;
}

/** Whether the mark itself says that its totals may lack an op which came late. */
export function admitsLateOps({ watermark, notes }: StoredMark, ops: ReadonlyMap<bigint, Op>): boolean {
  const passed = [...watermark.skipped, ...(notes?.skipping ?? [])];
  return (
    notes?.needsRebuild === true ||
    [...ops.keys()].some((seq) => passed.some(({ from, to }) => from <= seq && seq <= to))
  );
}

export function rideOf(seq: bigint, { value }: Op): Ride {
  const { customer, fare } = JSON.parse(value!) as { customer: string; fare: number };
  return { seq, customer, cents: Math.round(100 * fare) };
}

const fareOf = (rides: readonly Ride[]): string => (rides.reduce((sum, { cents }) => sum + cents, 0) / 100).toFixed(2);
