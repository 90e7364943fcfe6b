import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { anOp } from '@tidemark/op-store/testing';
import { encodePush } from '@tidemark/wire';
import {
  type Match,
  callsOf,
  cancel,
  delay,
  every,
  first,
  forgetTokens,
  hold,
  loseResponse,
  serverTests,
  startFaultProxy,
  throttle,
} from '@tidemark/tools-services/testing';
import { post } from '../testing/http.ts';
import { dynamodbEnv } from '../testing/relay-dynamodb.ts';
import { RelayProcess } from '../testing/relay-process.ts';
import { buildServices } from '../testing/service-process.ts';
import { runSharingSuite } from './sharing-suite.ts';

const onDynamodb = serverTests('dynamodb');
let folder: string;
beforeAll(async () => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-faults-'));
  await buildServices();
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const writes = callsOf('TransactWriteItems');
const reads = callsOf('Query', 'GetItem', 'TransactGetItems');

/** Longer than all attempts of a read take. */
const RETRIES_MS = 5000;

/** Other readers advance the count of `every`, so without this it can match each attempt of one read. */
function exceptRetries(match: Match): Match {
  const matchedAtMs = new Map<string, number>();
  return (call) => {
    const body = JSON.stringify(call.body);
    const mayBeRetry = performance.now() - (matchedAtMs.get(body) ?? -Infinity) < RETRIES_MS;
    if (mayBeRetry || !match(call)) return false;
    matchedAtMs.set(body, performance.now());
    return true;
  };
}

onDynamodb(
  'a transaction that nobody answers for five seconds is sent again while the first still runs, and is stored once',
  async ({ endpoint }) => {
    const proxy = await startFaultProxy(endpoint);
    const env = await dynamodbEnv(endpoint, proxy.endpoint);
    const relay = await RelayProcess.start({ TIDEMARK_DATA: folder, ...env });
    const pushId = async (opId: string) => {
      const body = encodePush([anOp({ opId })]);
      const answer = await post(`${relay.url}/streams/s/ops`, body);
      return [answer.status, answer.headers.get('tidemark-seq')];
    };
    try {
      const held = hold(first(1, writes));
      const again = hold(every(2, writes));
      proxy.add(held.rule);
      proxy.add(again.rule);
      const pushed = pushId('a');
      expect((await again.arrived).body).toEqual((await held.arrived).body);
      held.release();
      again.release();
      expect(await pushed).toEqual([200, '1']);
      expect(await pushId('a')).toEqual([200, '1']);
      expect(await pushId('b')).toEqual([200, '2']);
    } finally {
      await relay.stop();
      await proxy.close();
    }
  },
  120_000,
);

for (const opsMax of ['49', '1'])
  for (const tokens of ['known', 'ignored'])
    onDynamodb(
      `RLY-18, RLY-8: two relays with rounds of ${opsMax} keep every promise while the table conflicts, throttles and loses answers, with tokens ${tokens}`,
      async ({ endpoint }) => {
        const proxy = await startFaultProxy(endpoint);
        try {
          if (tokens === 'ignored') proxy.add(forgetTokens());
          proxy.add(loseResponse(every(23, writes)));
          proxy.add(cancel(every(11, writes), ['TransactionConflict']));
          proxy.add(throttle(every(29, writes)));
          // A read has three attempts, and each of these rules fails at most one of them.
          proxy.add(throttle(exceptRetries(every(31, reads))));
          proxy.add(loseResponse(exceptRetries(every(37, reads))));
          proxy.add(delay(5, every(3, writes)));
          await runSharingSuite({
            ...(await dynamodbEnv(endpoint, proxy.endpoint)),
            TIDEMARK_DATA: folder,
            RELAY_DYNAMODB_MAX_OPS_PER_ROUND: opsMax,
            RELAY_PUSH_DEADLINE_SECS: '300',
            RELAY_CONTENTION_ROUNDS: '10000',
          });
        } finally {
          await proxy.close();
        }
      },
      600_000,
    );
