import { Fault } from '@tidemark/kernel';
import type { Roster, ViewChange, Views } from '@tidemark/views';
import type { Scheduler } from '../scheduler/scheduler.ts';
import type { SimProcess } from '../scheduler/sim-process.ts';
import type { ViewsWeather } from './fold-weather.ts';

/** Documents of this kind are taken by no views. */
export const POISON_KIND = 'poison';

/** Poisoned, and otherwise as they are. */
export function poisoned(views: Views): Views {
  return { ...views, apply: partly(views, () => null) as unknown as Views['apply'] };
}

/** It ends before a run does, which stays calm for a while. */
const LATE_MS = [1000, 5000] as const;

type ViewsMethod = (...args: never[]) => Promise<unknown>;

/**
 * A database of views as one process meets it: far away, slow, and out of order now and then. What a dead process sent
 * still arrives.
 */
export function simViews(
  views: Views,
  process: SimProcess,
  scheduler: Scheduler,
  weather: () => ViewsWeather,
  touched: (stream: string) => void,
): Views {
  let calls = 0;
  const cut = (length: number) => (scheduler.chance(weather().partial) ? scheduler.choices.pick(length) : null);
  return new Proxy(views, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      const label = `${process.name} views.${String(name)}`;
      const work = name === 'apply' ? partly(target, cut) : (member.bind(target) as ViewsMethod);
      return (...args: never[]) => {
        const done = () => work(...args).finally(() => touched(args[0] as unknown as string));
        return sent(done, `${label} ${++calls}`, process, scheduler, weather());
      };
    },
  });
}

/** The roster as one process meets it. It lies in the views, and has their troubles. */
export function simRoster(
  roster: Roster,
  process: SimProcess,
  scheduler: Scheduler,
  weather: () => ViewsWeather,
): Roster {
  const send = <T>(name: string, work: () => Promise<T>) =>
    sent(work, `${process.name} roster.${name}`, process, scheduler, weather()) as Promise<T>;
  return {
    renew: (entry, forMs) => send('renew', () => roster.renew(entry, forMs)),
    leave: (worker) => send('leave', () => roster.leave(worker)),
  };
}

function sent(
  work: () => Promise<unknown>,
  label: string,
  process: SimProcess,
  scheduler: Scheduler,
  { callMs, refused, lostAnswer, late }: ViewsWeather,
): Promise<unknown> {
  if (!process.alive) return new Promise(() => {});
  return new Promise((resolve, reject) => {
    const answer = (settle: () => void) => void process.wake(scheduler.between(callMs), `${label} is answered`, settle);
    if (scheduler.chance(late)) {
      scheduler.wake(scheduler.between(LATE_MS), `${label} arrives late`, () => void work().catch(() => {}));
      return answer(() => reject(new Fault('unknown_outcome', 'the call timed out')));
    }
    scheduler.wake(scheduler.between(callMs), `${label} arrives`, () => {
      if (scheduler.chance(refused)) return answer(() => reject(new Fault('unavailable', 'the views are busy')));
      void work().then(
        (value) =>
          answer(() => {
            if (scheduler.chance(lostAnswer)) reject(new Fault('unknown_outcome', 'the answer was lost'));
            else resolve(value);
          }),
        (thrown: unknown) => answer(() => reject(thrown)),
      );
    });
  });
}

/**
 * Some of an apply may be done before it fails; one with a poisoned change always fails, after what stands before that.
 */
function partly(views: Views, cut: (length: number) => number | null): ViewsMethod {
  const apply = async (stream: string, epoch: number, changes: readonly ViewChange[]) => {
    const poison = changes.findIndex(({ kind }) => kind === POISON_KIND);
    const cutAt = cut(changes.length);
    const end = Math.min(poison < 0 ? Infinity : poison, cutAt ?? Infinity, changes.length);
    await views.apply(stream, epoch, changes.slice(0, end));
    if (poison >= 0 && end === poison)
      throw new Fault('too_large', 'document "poison": no views take it', { outcome: 'partly' });
    if (cutAt !== null) throw new Fault('unavailable', 'the connection broke', { outcome: 'partly' });
  };
  return apply as unknown as ViewsMethod;
}
