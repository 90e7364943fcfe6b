/**
 * Decides what may leave the database. Ops have no time that can be trusted, so their age is known from notes of the
 * head.
 */
import { lowest } from '@tidemark/kernel';
import {
  type Consumer,
  type Hold,
  type SeqAtTime,
  type Segment,
  type StreamLifetime,
  unerasedBatches,
} from '@tidemark/op-store';
import type { RetentionRule } from './rules.ts';

const NOTES_PER_AGE = 16;

/**
 * Returns the notes with this one added if a new note is due, and otherwise the same array. Of the notes that have
 * reached the age, only the newest is kept.
 */
export function noted(notes: readonly SeqAtTime[], note: SeqAtTime, ageMs: number): readonly SeqAtTime[] {
  const last = notes.at(-1) ?? { atMs: -Infinity, seq: 0n };
  if (ageMs === Infinity || note.seq <= last.seq || note.atMs - last.atMs < ageMs / NOTES_PER_AGE) return notes;
  const aged = reachedBy(notes, note.atMs - ageMs);
  return [...notes.filter(({ seq }) => seq >= aged), note];
}

/** Returns the change that records the time of this head, or null if there is nothing to save. */
export function headNote(
  state: StreamLifetime,
  { head, rule }: { readonly head: bigint; readonly rule: RetentionRule },
  atMs: number,
): Pick<StreamLifetime, 'heads'> | null {
  const heads = noted(state.heads, { atMs, seq: head }, rule.ageMs);
  // Folds report only streams that have a stored lifetime.
  return heads === state.heads && state.version > 0n ? null : { heads };
}

/** Whether the time of the floor has to be noted, or the ids of cut ops have to be forgotten. */
export function hasIdsWork(
  { floor, floors, idsForgottenThrough }: StreamLifetime,
  rule: RetentionRule,
  atMs: number,
): boolean {
  if (reachedBy(floors, atMs - rule.idsMs) > 0n) return true;
  return idsForgottenThrough < floor && noted(floors, { atMs, seq: floor }, rule.idsMs) !== floors;
}

/** Returns the highest seq that was noted up to that time, or 0 if there is none. */
export function reachedBy(notes: readonly SeqAtTime[], atMs: number): bigint {
  return notes.findLast((note) => note.atMs <= atMs)?.seq ?? 0n;
}

/**
 * Returns the seq up to which ops are old enough to be cut. The newest op never is. When an op reaches `age`, ops that
 * have reached 75 % of it are archived with it, so that a slow stream gets few files. Nothing is deleted early.
 */
export function agedThrough(
  { heads, floor }: StreamLifetime,
  rule: RetentionRule,
  head: bigint,
  nowMs: number,
): bigint {
  const older = (ageMs: number) => lowest(reachedBy(heads, nowMs - ageMs), head - 1n);
  return older(rule.deletes || older(rule.ageMs) <= floor ? rule.ageMs : 0.75 * rule.ageMs);
}

/** How long a stream can be left alone after a run, if nothing is appended. */
export function restMs({ floor, idsForgottenThrough }: StreamLifetime, rule: RetentionRule, head: bigint): number {
  return (
    Math.min(floor < head - 1n ? rule.ageMs : Infinity, idsForgottenThrough < floor ? rule.idsMs : Infinity) /
    NOTES_PER_AGE
  );
}

/** Whether the later segments alone reach a bound of the rule. */
export function isSurplus({ keptOps, keptBytes }: StreamLifetime, rule: RetentionRule, oldest: Segment): boolean {
  return keptOps - oldest.ops >= rule.ops || keptBytes - oldest.bytes >= rule.bytes;
}

export interface Holder extends Hold {
  readonly kind: 'fold' | 'reader' | 'consumer';
  /** Null for a fold or a consumer, which holds ops until it is removed. */
  readonly untilMs: number | null;
}

/**
 * Returns who needs which ops of the stream (LIF-4). A registered fold that has not reported on the stream needs all of
 * them.
 */
export function holdersOf(state: StreamLifetime, folds: readonly string[], nowMs: number): Holder[] {
  const throughOf = (name: string) => state.folds.find((fold) => fold.name === name)?.through ?? 0n;
  return [
    ...folds.map((name): Holder => ({ kind: 'fold', name, through: throughOf(name), untilMs: null })),
    ...state.readers.filter(({ untilMs }) => untilMs > nowMs).map((reader): Holder => ({ kind: 'reader', ...reader })),
  ];
}

/** A consumer needs the ops above its cursor, and those of its parked batches (CON-6). */
export function consumerHolder(consumer: Consumer, { erasedThrough }: StreamLifetime): Holder {
  const through = lowest(consumer.cursor, ...unerasedBatches(consumer, erasedThrough).map(({ after }) => after));
  return { kind: 'consumer', name: consumer.name, through, untilMs: null };
}
