import { type DynamoClient, retryingClient } from '@tidemark/driver/dynamodb';
import type { Runtime } from '@tidemark/kernel';
import type { OpRewrite } from '../port.ts';
import { Items } from './items.ts';
import { fittingOf, opItem } from './op-row.ts';
import { paced, writeUnitsOf } from './paced.ts';

interface RewriteOptions extends Runtime {
  readonly client: DynamoClient;
  readonly table: string;
}

/** See OpStore.rewrite. Each op is one conditional put, for which the policy of appends suffices. */
export async function rewriteOps(
  options: RewriteOptions,
  stream: string,
  rewrites: readonly OpRewrite[],
): Promise<void> {
  const { tooLarge } = fittingOf(stream, rewrites.map(rewritten));
  if (tooLarge !== null) throw tooLarge;
  const items = new Items(retryingClient(options.client, options), options.table);
  // DynamoDB charges for the larger of the two versions.
  const unitsOf = (rewrite: OpRewrite) =>
    Math.max(writeUnitsOf(stream, rewrite.op), writeUnitsOf(stream, rewritten(rewrite)));
  await paced(options, rewrites, unitsOf, async (rewrite) => {
    const { opId, targetId, value } = rewrite.op;
    const hasValue = value === null ? 'attribute_not_exists(#value)' : '#value = :value';
    await items.put(opItem(stream, rewrite.seq, rewritten(rewrite)), {
      ConditionExpression: `op_id = :id AND target_id = :target AND ${hasValue}`,
      ExpressionAttributeNames: { '#value': 'value' },
      ExpressionAttributeValues: {
        ':id': { S: opId },
        ':target': { S: targetId },
        ...(value !== null && { ':value': { S: value } }),
      },
    });
  });
}

const rewritten = ({ op, value, targetId }: OpRewrite) => ({ ...op, value, targetId });
