import { ScanCommand } from '@aws-sdk/client-dynamodb';
import { paginate, withRetries } from '@tidemark/driver/dynamodb';
import { assert } from '@tidemark/kernel';
import { storedKeyOf } from '../index.ts';
import { type KnownId, knownId, type ListedIds, parseStoredKey } from '../transfer.ts';
import { isThrottled } from './calls.ts';
import { BACKOFF, commitAll, type CommitOptions } from './commit.ts';
import { COMMITTED, committedItem, fingerprintIn, fingerprintValue, type Item, occurrenceIn } from './table.ts';

/** No claim was made for an id that comes from another store. */
const NO_TOKEN = '00'.repeat(16);
/** A move waits about a minute for a throttled call. */
const ATTEMPTS_MAX = 500;

export function dynamodbTransfer(options: CommitOptions): ListedIds {
  return {
    kind: 'listed',
    list: () => list(options),
    remember: (ids) => commitAll(options, ids.map(itemOf), ATTEMPTS_MAX),
  };
}

async function* list({ calls, clock, sleeper, random }: CommitOptions): AsyncGenerator<readonly (KnownId | null)[]> {
  const rules = { sleeper, random, attemptsMax: ATTEMPTS_MAX, backoff: BACKOFF, isRetryable: isThrottled };
  const pages = paginate(async (from) => {
    const scan = new ScanCommand({ TableName: calls.table, ConsistentRead: true, ExclusiveStartKey: from });
    const response = await withRetries(rules, undefined, () => calls.send('scan', scan, 'not-done'));
    assert(response.kind === 'done', 'a scan has no condition');
    return response.output;
  });
  for await (const { Items = [] } of pages) {
    const live = Items.filter((item) => item['st']?.N === COMMITTED.N && (endMsOf(item) ?? Infinity) > clock.now());
    yield live.map((item) => {
      const key = parseStoredKey(item['pk']!.S!);
      return key && knownId(key, fingerprintIn(item), occurrenceIn(item), endMsOf(item));
    });
  }
}

const endMsOf = ({ ex }: Item): number | null => (ex === undefined ? null : 1000 * Number(ex.N));

function itemOf({ key, occurrence, endsMs }: KnownId): Item {
  return { ...committedItem(storedKeyOf(key), NO_TOKEN, endsMs, occurrence), ...fingerprintValue(key.fingerprint) };
}
