import type { KeyedRows, KeyedSql } from '@tidemark/driver/postgres';
import type { JointMessage } from '../../joint.ts';
import type { Broker } from '../../port.ts';
import type { PostgresQueues } from '../../postgres/index.ts';
import { keyBytes } from '../../postgres/messages.ts';

export const CREATE_IDS = 'CREATE TABLE IF NOT EXISTS spec_ids (key uuid PRIMARY KEY, id text NOT NULL)';

const SQL: KeyedSql = {
  valuesCount: 1,
  selectRefused: (keys) => `SELECT key FROM spec_ids WHERE key = ANY($${keys}::uuid[])`,
  inserts: (keys) => [`INSERT INTO spec_ids SELECT * FROM unnest($${keys}::uuid[], $${keys + 1}::text[])`],
};

/** Texts as ids, in the table of CREATE_IDS. */
export const specIds: KeyedRows<string> = { keyOf: keyBytes, prepareWrite: (ids) => ({ sql: SQL, values: [ids] }) };

/** The text is id, key, and the begin of a body of `size` bytes at least. */
export function jointMessage(text: string, size = 0): JointMessage<string> {
  return { body: Buffer.from(text.padEnd(size)), idempotencyKey: text, id: text };
}

/** Makes the broker publish as ingest does: jointly, and in the other way if that is declined. */
export function publishingJointly(broker: PostgresQueues): Broker {
  const [plainly, jointly] = [broker.publish.bind(broker), broker.jointlyWith(specIds)];
  broker.publish = async (topic, body, options = {}) => {
    const { idempotencyKey = null, link } = options;
    // A joint publish stores a whole window or nothing. Only a window that was declined becomes a chain.
    if (link !== undefined) return plainly(topic, body, options);
    const id = idempotencyKey === null ? null : JSON.stringify([topic.queueName, idempotencyKey]);
    const outcome = await jointly(topic, [{ body, idempotencyKey, id }]);
    return outcome.kind === 'declined' ? plainly(topic, body, options) : outcome;
  };
  return broker;
}
