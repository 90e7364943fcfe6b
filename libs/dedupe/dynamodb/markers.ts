import { PutItemCommand } from '@aws-sdk/client-dynamodb';
import { type MarkerChange, storedKeyOf } from '../port.ts';
import type { ReleaseOptions } from './commit.ts';
import { committedItem, fingerprintIn, fingerprintValue } from './table.ts';

/** See Deduplicator.saveMarkers. It is no batch write, because those take no condition. */
export async function saveMarker({ calls, settleSlots }: ReleaseOptions, { key, seen }: MarkerChange): Promise<bigint> {
  const command = new PutItemCommand({
    TableName: calls.table,
    Item: { ...committedItem(storedKeyOf(key), '0', null), ...fingerprintValue(key.fingerprint) },
    ConditionExpression: 'attribute_not_exists(fp) OR fp = :seen',
    // No fingerprint is negative.
    ExpressionAttributeValues: { ':seen': { N: String(seen ?? -1n) } },
    ReturnValuesOnConditionCheckFailure: 'ALL_OLD',
  });
  const response = await settleSlots.run(() => calls.send('put_item', command, 'unknown'));
  return response.kind === 'done' ? key.fingerprint : (fingerprintIn(response.held) ?? key.fingerprint);
}
