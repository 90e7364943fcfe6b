import type { Rule } from './fault-proxy.ts';

const READS = new Set(['GetItem', 'BatchGetItem', 'TransactGetItems', 'Query', 'Scan']);

/** Reports the read units of each call, as the stand-in counts them. AWS also bills a read that finds nothing. */
export function countReadUnits(onRead: (units: number) => void): Rule {
  return async (call, forward) => {
    if (!READS.has(call.name)) return forward(call);
    // The stand-in would count only the projection of a GetItem.
    const whole = call.name === 'GetItem' && { ProjectionExpression: undefined, ExpressionAttributeNames: undefined };
    const answer = await forward({ ...call, body: { ...call.body, ...whole, ReturnConsumedCapacity: 'TOTAL' } });
    if (answer.kind === 'lost' || answer.status !== 200) return answer;
    const consumed: { CapacityUnits: number }[] = [
      JSON.parse(Buffer.from(answer.body).toString()).ConsumedCapacity,
    ].flat();
    const units = consumed.reduce((sum, { CapacityUnits }) => sum + CapacityUnits, 0);
    onRead(Math.max(units, call.body['ConsistentRead'] ? 1 : 0.5));
    return answer;
  };
}
