/**
 * The marks record which two stores belong to one move, and which of them is the log. The two never accept writes at
 * the same time (CPY-2).
 */
import { Fault, type Random } from '@tidemark/kernel';
import { type MoveMark, type MoveState, overtaken, randomToken, refusesWrites } from '@tidemark/op-store';
import type { MoveEnd, MoveEnds } from './ends.ts';
import { isEmpty, stateOf } from './stream-state.ts';

export interface Marks {
  readonly source: MoveMark;
  readonly target: MoveMark;
}

/**
 * Returns the marks of the move between these stores, and begins a move if there is none. Throws `conflict` if the
 * stores cannot be part of one move.
 */
export async function joinMove(ends: MoveEnds, random: Random): Promise<Marks> {
  const { source, target } = ends;
  const [from, to] = [await source.transfer.mark(), await target.transfer.mark()];
  const isTarget = to?.state === 'filling' || to?.state === 'filled';
  if (from !== null && isTarget && from.id === to.id) {
    if (from.state === 'sealed' || (from.state === 'leaving' && to.state === 'filling'))
      return { source: from, target: to };
  }
  if (from?.state === 'sealed')
    throw refused(`the log of ${source.name} was moved to ${from.other}, not to this ${target.name}`);
  if (from?.state === 'filling' || from?.state === 'returning')
    throw refused(`${source.name} is in the middle of a move with ${from.other}: end that one first`);
  if (refusesWrites(to?.state) || (await holdsLog(target)))
    throw refused(`${target.name} holds another log, or a part of one: move to an empty store`);
  if (!(await holdsLog(source))) throw refused(`${source.name} holds no log: check its settings`);
  await target.lifetime.beginTimeline();
  // The id is new, so that the target of an earlier attempt can never be opened.
  const move = { id: randomToken(random), base: await recognisedBase(source) };
  return {
    source: await saveMark(source, { ...move, version: from?.version ?? 0n, other: target.name }, 'leaving'),
    target: await saveMark(target, { ...move, version: to?.version ?? 0n, other: source.name }, 'filling'),
  };
}

const refused = (why: string): Fault => new Fault('conflict', `${why}; nothing was changed`);

async function holdsLog(end: MoveEnd): Promise<boolean> {
  for await (const streams of end.transfer.streams())
    for (const stream of streams)
      if ((await end.opStore.head(stream)) > 0n || !isEmpty(await stateOf(end, stream))) return true;
  return false;
}

/**
 * A restored log that no relay has opened yet begins its timeline here, because the target could not tell that it is a
 * copy.
 */
export async function recognisedBase(source: MoveEnd): Promise<bigint> {
  await source.lifetime.beginTimeline();
  return baseOf(source);
}

export async function baseOf({ lifetime }: MoveEnd): Promise<bigint> {
  return (await lifetime.log())?.bases.at(-1) ?? 0n;
}

/** Returns the stored mark. Throws `conflict` if another run has changed it. */
export async function saveMark(end: MoveEnd, mark: Omit<MoveMark, 'state'>, state: MoveState): Promise<MoveMark> {
  if (!(await end.transfer.saveMark({ ...mark, state }))) throw overtaken();
  return { ...mark, state, version: mark.version + 1n };
}

/**
 * Undoes a move by making a sealed source the log again. `unsealed` means that the target was never opened, so nothing
 * is lost. If `target` is null, the target is abandoned with whatever it has accepted, and the source continues as
 * after a restore (`restored`). Throws `conflict` if the target is open, or does not belong to the move.
 */
export async function unsealLog(
  source: MoveEnd,
  target: MoveEnd | null,
): Promise<'not_sealed' | 'unsealed' | 'restored'> {
  const mark = await source.transfer.mark();
  // An earlier call may have died between the mark and the fence.
  if (mark?.state === 'leaving') await saveMark(source, mark, 'leaving');
  if (mark?.state !== 'sealed' && mark?.state !== 'returning') return 'not_sealed';
  if (target === null || mark.state === 'returning') {
    // Once the id has changed, no run can mistake the target for a part of this log.
    const returning = await saveMark(source, { ...mark, id: '' }, 'returning');
    await source.lifetime.enable();
    await source.lifetime.beginTimeline(() => ({}));
    await saveMark(source, returning, 'leaving');
    return 'restored';
  }
  const filled = await target.transfer.mark();
  if (filled?.id !== mark.id || filled.state !== 'filling')
    throw refused(
      `the log was moved to ${mark.other}, which may have accepted ops since: move it from there to an empty store`,
    );
  await unseal({ source, target }, { source: mark, target: filled });
  return 'unsealed';
}

/** The target's mark changes first, so that a run which is about to open it fails. */
export async function unseal({ source, target }: MoveEnds, marks: Marks): Promise<void> {
  await saveMark(target, marks.target, 'filling');
  await saveMark(source, marks.source, 'leaving');
}
