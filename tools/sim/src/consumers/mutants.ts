/** Designs that are tempting and wrong, each as a change to what the real code is given. */
import type { Consumer, OpStore } from '@tidemark/op-store';
import type { Reply, WebhooksOptions } from '@tidemark/relay';
import { seqsIn } from './judge.ts';

type Post = WebhooksOptions['post'];

export interface ConsumerMutant {
  readonly caughtIn: string;
  readonly by: RegExp;
  /** A write counts whatever the row has become. */
  readonly isUnfenced?: true;
  /** What is stored in place of `next`. */
  write?(next: Consumer, stored: Consumer, log: OpStore): Consumer | Promise<Consumer>;
  post?(post: Post): Post;
}

const cutAnew = (next: Consumer, stored: Consumer): Consumer =>
  next.lease?.token === stored.lease?.token ? next : { ...next, webhook: { ...next.webhook!, sending: null } };

/** The parked batches that only the first row has. */
const parkedOnlyIn = (row: Consumer, other: Consumer) =>
  row.webhook!.parked.filter(({ id }) => !other.webhook!.parked.some((one) => one.id === id));

const isAccepted = (reply: Reply): boolean => reply.kind === 'answered' && reply.status === 204;

function replaceStatus(from: number, to: number): (post: Post) => Post {
  return (post) => async (request, signal) => {
    const reply = await post(request, signal);
    return reply.kind === 'answered' && reply.status === from ? { ...reply, status: to } : reply;
  };
}

export const CONSUMER_MUTANTS: Readonly<Record<string, ConsumerMutant>> = {
  'cuts the batch anew after a takeover': { caughtIn: 'webhooks', by: /an op had two effects/, write: cutAnew },
  'cuts the batch anew, and names it by its first seq': {
    caughtIn: 'webhooks',
    by: /the receiver lacks an op/,
    write: cutAnew,
    post: (post) => (request, unwanted) =>
      post({ ...request, headers: { 'webhook-id': `from ${seqsIn(request)[0]}` } }, unwanted),
  },
  'has the lease of a webhook elsewhere than its cursor': { caughtIn: 'webhooks', by: /CON-1/, isUnfenced: true },
  'has the lease of a consumer elsewhere than its cursor': { caughtIn: 'consumers', by: /CON-1/, isUnfenced: true },
  'has competing workers acknowledge single ops': {
    caughtIn: 'webhooks',
    by: /effects are out of order/,
    post: (post) => async (request, unwanted) => {
      const single = (seq: number) => ({
        url: request.url,
        headers: { 'webhook-id': `op ${seq}` },
        body: Buffer.from(JSON.stringify({ ops: [{ seq }] })),
      });
      const replies = await Promise.all(seqsIn(request).map((seq) => post(single(seq), unwanted)));
      return replies.find((reply) => !isAccepted(reply)) ?? replies[0]!;
    },
  },
  'parks after three attempts': {
    caughtIn: 'webhooks',
    by: /parked that nobody refused/,
    post(post) {
      let failures = 0;
      return async (request, unwanted) => {
        const reply = await post(request, unwanted);
        failures = isAccepted(reply) ? 0 : failures + 1;
        return failures < 3 ? reply : { kind: 'answered', status: 422 };
      };
    },
  },
  'tries later ops after a 429': {
    caughtIn: 'webhooks-passed',
    by: /CON-4/,
    post: replaceStatus(429, 502),
  },
  'parks after a 502 although no later op was accepted': {
    caughtIn: 'webhooks-passed',
    by: /parked that nobody refused/,
    post: replaceStatus(502, 500),
  },
  'copies parked ops to a dead-letter stream': {
    caughtIn: 'webhooks-erased',
    by: /the log still has an erased op/,
    async write(next, stored, log) {
      for (const { after, last } of parkedOnlyIn(next, stored)) {
        const { ops } = await log.read(next.stream, after, Number(last - after));
        const copies = ops.map(({ op }) => op);
        await log.append('dead letters', copies);
      }
      return next;
    },
  },
  'lets the retry of a parked batch move the cursor': {
    caughtIn: 'webhooks',
    by: /the cursor fell without a move/,
    write: (next, stored) => ({ ...next, cursor: parkedOnlyIn(stored, next)[0]?.last ?? next.cursor }),
  },
};
