import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Follower } from './follower.ts';
import { RIDES, awaitTotal, checkedList, expectedTotal, rideOp, writeRidesTable } from './rides.ts';
import { RelayProcess } from '../testing/relay-process.ts';
import { pushOps } from '../testing/relay-tails.ts';
import { ServiceProcess } from '../testing/service-process.ts';

const STREAMS = 8;
const ROUNDS = 24;
const BATCH = 5;
/** The stream with a subscriber. */
const FOLLOWED = '0.events.0';

let folder: string;
let relay: RelayProcess | undefined;
const workers: ServiceProcess[] = [];

beforeEach(() => void (folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-workers-'))));
afterEach(async () => {
  for (const worker of workers.splice(0)) await worker.destroy();
  await relay?.stop();
  relay = undefined;
  rmSync(folder, { recursive: true });
});

const of = (prefix: string, env: Record<string, string>) =>
  Object.fromEntries(Object.entries(env).filter(([name]) => !/^(RELAY|FOLD)_/.test(name) || name.startsWith(prefix)));

async function startWorker(env: Record<string, string>): Promise<{ worker: ServiceProcess; url: string }> {
  const worker = new ServiceProcess('fold-worker', {
    TIDEMARK_DATA: folder,
    FOLD_ADDR: '127.0.0.1:0',
    ...of('FOLD_', env),
  });
  workers.push(worker);
  return { worker, url: (await worker.listening()).url };
}

/**
 * Two workers fold what is pushed; one is killed in the middle again and again, and another takes its place. A
 * subscriber asks both in turn, and one stream is rebuilt meanwhile. Another has a total, and gets a second one from
 * its table's file, which only the first worker can read.
 */
export async function runOn(env: Record<string, string>): Promise<void> {
  relay = await RelayProcess.start({ TIDEMARK_DATA: folder, ...of('RELAY_', env) });
  const tables = path.join(folder, 'tables');
  writeRidesTable(tables, 1, ['per_customer']);
  const steady = await startWorker({ ...env, TIDEMARK_TABLES_DIR: tables });
  let mortal = await startWorker(env);
  const followed = new Follower(FOLLOWED, () => [steady.url, mortal.url]).until(BigInt(ROUNDS * BATCH));
  const followedTotal = new Follower(RIDES, () => [steady.url], 'per_customer').until(BigInt(ROUNDS * BATCH));
  const expected = new Map<string, Record<string, number>>();
  let n = 0;
  for (let round = 0; round < ROUNDS; round++) {
    for (let s = 0; s < STREAMS; s++) {
      const stream = `0.events.${s}`;
      const documents = expected.get(stream) ?? {};
      expected.set(stream, documents);
      const ops = Array.from({ length: BATCH }, () => {
        const id = `id-${++n % 17}`;
        documents[id] = n;
        return {
          opId: `op-${n}`,
          domain: 'event',
          targetKind: 'events',
          targetId: id,
          field: 'body',
          opType: 'set',
          value: `{"n":${n}}`,
          lamport: BigInt(n),
        };
      });
      await pushOps(relay, stream, ...ops);
    }
    await pushOps(relay, RIDES, ...Array.from({ length: BATCH }, (_, nth) => rideOp(round * BATCH + nth + 1)));
    const total = await fetch(`${steady.url}/v1/streams/${RIDES}/documents/per_customer`);
    // If the other worker folded the first rides, the total is computed afterwards.
    if (total.status !== 503) checkedList('per_customer', await total.text());
    if (round === ROUNDS / 3) writeRidesTable(tables, 2, ['per_customer', 'paid_per_day']);
    if (round === ROUNDS / 2)
      expect((await fetch(`${steady.url}/v1/streams/${FOLLOWED}/rebuild`, { method: 'POST' })).status).toBe(202);
    if (round % 8 !== 5) continue;
    mortal.worker.kill('SIGKILL');
    await mortal.worker.exited;
    mortal = await startWorker(env);
  }
  for (const [stream, documents] of expected) {
    const head = ROUNDS * BATCH;
    const answer = await fetch(`${steady.url}/v1/streams/${stream}/documents/events?min_seq=${head}&wait=55`);
    const page = (await answer.json()) as {
      documents: { id: string; fields: { body: { n: number } } }[];
      folded_through: number;
    };
    expect([stream, answer.status, page.folded_through]).toEqual([stream, 200, head]);
    expect(Object.fromEntries(page.documents.map(({ id, fields }) => [id, fields.body.n]))).toEqual(documents);
  }
  const bodies = Object.entries(expected.get(FOLLOWED) ?? {}).map(([id, n]) => [id, `{"n":${n}}`]);
  expect(Object.fromEntries(await followed)).toEqual(Object.fromEntries(bodies));
  for (const name of ['paid_per_day', 'per_customer'] as const) await awaitTotal(mortal.url, name, ROUNDS * BATCH);
  expect(Object.fromEntries(await followedTotal)).toEqual(expectedTotal('per_customer', ROUNDS * BATCH));
}
