// What `tidemark log move` prints.
import type { Moved, MoveProgress } from '@tidemark/lifetime';
import { say, sayJson } from '../../kit/terminal.ts';
import type { MovePlan } from './plan.ts';
import type { Site } from './site.ts';

/** What has moved with the log, under the names that `--json` prints. */
export type MovedAlong = Record<'views' | 'queued_events' | 'ids' | 'forgotten_ids', number>;

export const ENDINGS = {
  copied: 'copied, and the old store is still the log: stop the services, and run this again with --finish',
  moved: 'moved and compared; the old log is now read-only. Start all services with:',
  already_moved: 'an earlier run has finished the move, and its --keep applies. Start all services with:',
  not_sealed: 'the old store is writable, so there was nothing to cancel',
  unsealed: 'cancelled: the old store is the log again, and nothing is lost',
  restored: 'the old store is the log again, as after a restore: it lacks the writes to the other store',
};

export function progressText({ phase, streams, copiedOps, comparedOps }: MoveProgress): string {
  if (phase === 'seal') return 'log: waiting for the last writes to the old store';
  return `log${phase === 'rest' ? ', the rest' : ''}: ${streams} streams, ${copiedOps} ops copied, ${comparedOps} compared`;
}

const DYNAMODB_CEILING =
  'on DynamoDB one table or stream takes at most 245 events a second, or 122 of 2 KB: split a busier table with tidemark table partition';

export function sayPlan({ moves }: MovePlan, source: Site, target: Site): void {
  for (const part of ['log', 'documents', 'ids', 'queue'] as const) {
    const [from, to] = [source.place(part), target.place(part)];
    say(part === 'log' || moves[part] ? `${part}: from ${from} to ${to}` : `${part}: left in ${from}`);
  }
  if (target.settings.RELAY_STORE === 'dynamodb') say(DYNAMODB_CEILING);
}

export function sayResult(moved: Moved, along: MovedAlong, { changes }: MovePlan, json: boolean): void {
  const { kind, streams, copiedOps, comparedOps } = moved;
  const settings = kind === 'copied' ? null : changes;
  if (json)
    return sayJson({ state: kind, streams, copied_ops: copiedOps, compared_ops: comparedOps, ...along, settings });
  if (kind !== 'already_moved')
    say(
      `streams: ${streams}, ops copied: ${copiedOps}, ops compared: ${comparedOps}, streams with documents: ${along.views}`,
    );
  if (kind === 'moved')
    say(
      `queued events stored: ${along.queued_events}, ids copied: ${along.ids}, ids forgotten: ${along.forgotten_ids}`,
    );
  say(ENDINGS[kind]);
  for (const [name, value] of Object.entries(settings ?? {})) say(`${name}=${value}`);
}
