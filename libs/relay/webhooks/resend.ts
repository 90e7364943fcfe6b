/** Decides whether a webhook can send one op again. No I/O. */
import { Fault } from '@tidemark/kernel';
import type { Consumer, ParkedBatch, SequencedOp, WebhookState } from '@tidemark/op-store';
import { recordMeets, storedJson } from '@tidemark/views';
import { quoted } from '@tidemark/wire/checks';
import type { Webhook } from './entry.ts';
import { isExcepted } from './filter.ts';
import { isPassedOver } from './non-events.ts';
import { payloadOf } from './payload.ts';
import { MAKE_ROOM, PARKED_MAX, withParked } from './settle.ts';

export const notResent = (reason: string): Fault => new Fault('conflict', `not resent: ${reason}`);

/** Returns the webhook's state with the batch of a resend, or null if it has that batch already. Throws `conflict`. */
export function withResend({ stream, name, cursor, webhook }: Consumer, batch: ParkedBatch): WebhookState | null {
  const seq = batch.last;
  if (webhook === null) throw notResent(`"${name}" is a consumer, which repeats ops only if you move its cursor`);
  if (webhook.parked.some(({ id }) => id === batch.id)) return null;
  if (seq > cursor) throw notResent(`the webhook has not passed op ${seq} of ${stream}, where its cursor is ${cursor}`);
  const parked = webhook.parked.find(({ after, last }) => after < seq && seq <= last);
  if (parked !== undefined)
    throw notResent(`op ${seq} is parked: run \`tidemark consumers retry ${quoted(stream)} ${name} ${parked.last}\``);
  if (webhook.parked.length >= PARKED_MAX) throw notResent(`${PARKED_MAX} batches are parked already: ${MAKE_ROOM}`);
  return { ...webhook, parked: withParked(webhook.parked, batch) };
}

/** Returns why the webhook would make no request for the op, or null if it would make one. */
export function findResendObstacle(sequencedOp: SequencedOp | undefined, webhook: Webhook): string | null {
  const { stream, payload, where, except } = webhook;
  const leftOutBy = (field: string) => `the webhook's "${field}" leaves this op out: change that first`;
  if (sequencedOp === undefined) return 'the log has no op with this seq';
  if (isPassedOver(sequencedOp, stream, payload)) return 'this op is not an event, and the webhook sends only events';
  if (isExcepted(sequencedOp, except)) return leftOutBy('except');
  if (where && !recordMeets(storedJson(sequencedOp.op.value ?? 'null'), where)) return leftOutBy('where');
  const content = payload && payloadOf(sequencedOp, payload);
  return content?.kind === 'unfit' ? content.problem : null;
}
