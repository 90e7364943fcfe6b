/** A stand-in shows all items of a transaction at once. DynamoDB does not, so these tests script its answers. */
import { SeededRandom } from '@tidemark/kernel/testing';
import { claimSeq } from '@tidemark/wire';
import { SleptTime, SpecClient } from '../testing/dynamodb/store.ts';
import { anOp } from '../testing/index.ts';
import { readHeadState } from './condition.ts';
import { dynamoOpStore } from './index.ts';
import { claimItem, type Item, itemKey, opItem, toSeq } from './op-row.ts';

const MINE = anOp({ opId: 'mine' });
const counterAt = (next: bigint): Item => ({ ...itemKey('s', 0n), next_seq: { N: String(next) } });
const FIRST = opItem('s', 1n, anOp({ opId: 'first' }));

/** The table before and after a transaction that stores seq 2. */
const BEFORE = [counterAt(1n), FIRST];
const AFTER_MINE = [counterAt(2n), FIRST, opItem('s', 2n, MINE), claimItem('s', 'mine', 2n)];
const AFTER_RIVAL = [counterAt(2n), FIRST, opItem('s', 2n, anOp({ opId: 'rival' }))];

/** What plain reads may show in the middle of that transaction. */
const HALF_SEEN = {
  'the counter': [counterAt(2n), FIRST],
  'the op': [counterAt(1n), FIRST, opItem('s', 2n, MINE)],
};

type Snapshot = readonly Item[] | 'conflict';
type Values = Record<string, { readonly N: string }>;

const CONFLICT = Object.assign(new Error('cancelled'), {
  name: 'TransactionCanceledException',
  CancellationReasons: [{ Code: 'TransactionConflict' }, { Code: 'None' }],
});

/**
 * Pushes MINE at head 1. Plain reads show `visible` until the last of the snapshots is taken, and that one from then
 * on.
 */
async function pushWhile(visible: readonly Item[], ...snapshots: Snapshot[]) {
  const at = (items: readonly Item[], seq: bigint) => items.find((item) => toSeq(item) === seq);
  const asked: bigint[][] = [];
  const client = new SpecClient({ send: () => Promise.reject(new Error('not scripted')) });
  client.between = async ({ name, input }, pass) => {
    if (name === 'Query') {
      const { ':a': from } = input['ExpressionAttributeValues'] as Values;
      const isTop = input['ScanIndexForward'] === false;
      const item = isTop ? visible.findLast((one) => toSeq(one) > 0n) : at(visible, BigInt(from!.N));
      return { Items: item === undefined ? [] : [item] };
    }
    if (name !== 'TransactGetItems') return pass();
    const seqs = (input['TransactItems'] as { Get: { Key: Item } }[]).map(({ Get }) => toSeq(Get.Key));
    asked.push(seqs);
    const snapshot = snapshots.shift()!;
    if (snapshot === 'conflict') throw CONFLICT;
    if (snapshots.length === 0) visible = snapshot;
    return { Responses: seqs.map((seq) => ({ Item: at(snapshot, seq) })) };
  };
  const time = new SleptTime();
  const store = dynamoOpStore({
    client,
    table: 'ops',
    clock: time,
    sleeper: time,
    random: new SeededRandom(1),
    log: { info() {}, warn() {} },
    metrics: { round() {}, hole() {}, collision() {} },
  });
  return { outcome: await store.appendIf('s', [MINE], 1n), asked };
}

describe.each(Object.entries(HALF_SEEN))('while plain reads show only %s of a transaction', (_, visible) => {
  test.each<[string, Snapshot]>([
    ['is cancelled', 'conflict'],
    ['is older than the head', BEFORE],
  ])('CON-7: the repeat of that push is not refused if a snapshot %s', async (_, first) => {
    const { outcome } = await pushWhile(visible, first, AFTER_MINE);
    expect(outcome).toEqual({ kind: 'appended', outcomes: [{ kind: 'existing', seq: 2n }] });
  });
});

test('CON-7: a refusal rests on one snapshot of the newest op and the claims, without the busy counter', async () => {
  expect(await pushWhile(AFTER_RIVAL, AFTER_RIVAL)).toEqual({
    outcome: { kind: 'head_differs', head: 2n },
    asked: [[2n, claimSeq('mine')]],
  });
});

test.each([
  [0n, true],
  [2n, false],
])('CON-7: missing seqs count as burned only if no cut takes them meanwhile (floor %s)', async (floorAfter, isMet) => {
  const table = {
    name: 'ops',
    client: { send: async () => ({ Responses: [{ Item: counterAt(2n) }] }) },
    counter: async () => ({ next: 2n }),
    top: async () => 0n,
  } as never;
  let floor = 0n;
  const reader = {
    floor: async () => floor,
    async burnedThrough() {
      floor = floorAfter;
      return 2n;
    },
  };
  expect(await readHeadState({ table, reader }, 's', [], 1n, {})).toMatchObject({ head: 2n, isMet });
});
