/** A fold-worker of the second release knows no totals, so it must not move the watermark of a stream that has some. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { SECOND_RELEASE } from '@tidemark/tools-services';
import { RIDES, awaitTotal, checkedList, rideOp, writeRidesTable } from '../fold/rides.ts';
import { RelayProcess } from '../testing/relay-process.ts';
import { push } from '../testing/relay-tails.ts';
import { buildRelease, current } from '../testing/release.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const CASE_MS = 600_000;

let released: string;
let folder: string;
let relay: RelayProcess;
const workers: ServiceProcess[] = [];

beforeAll(async () => {
  [released] = await Promise.all([buildRelease(SECOND_RELEASE), buildServices()]);
  folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-old-totals-'));
  relay = await RelayProcess.start({ TIDEMARK_DATA: folder });
}, CASE_MS);

afterAll(async () => {
  await Promise.all(workers.map((worker) => worker.destroy()));
  await relay.stop();
  rmSync(folder, { recursive: true });
});

async function startWorker(from: string, env: NodeJS.ProcessEnv = {}) {
  const worker = new ServiceProcess(
    'fold-worker',
    { TIDEMARK_DATA: folder, FOLD_ADDR: '127.0.0.1:0', ...env },
    [],
    from,
  );
  workers.push(worker);
  return { worker, url: (await worker.listening()).url };
}

const ride = (from: number, stream = RIDES) => push(relay, stream, ...[0, 1, 2, 3, 4].map((nth) => rideOp(from + nth)));
const reaches = async (url: string, stream: string, seq: number) =>
  expect((await fetch(`${url}/v1/streams/${stream}/watermark?min_seq=${seq}&wait=55`)).status).toBe(200);

test(
  'TOT-4: the second release serves totals and leaves their stream alone, folds all others, and this build goes on after it',
  async () => {
    const old = await startWorker(released);
    await ride(1);
    await reaches(old.url, RIDES, 5);

    const tables = path.join(folder, 'tables');
    writeRidesTable(tables, 1, ['per_customer']);
    const first = await startWorker(current, { TIDEMARK_TABLES_DIR: tables });
    await awaitTotal(first.url, 'per_customer', 5);
    await first.worker.stop();

    await ride(6);
    await ride(1, '0.others');
    await old.worker.logs(({ message }) => String(message).startsWith('this worker does not fold the stream'));
    await reaches(old.url, '0.others', 5);
    const answer = await fetch(`${old.url}/v1/streams/${RIDES}/documents/per_customer`);
    expect(checkedList('per_customer', await answer.text()).through).toBe(5);
    expect(await (await fetch(`${old.url}/readyz`)).text()).toContain('(totals)');

    await awaitTotal((await startWorker(current)).url, 'per_customer', 10);
  },
  CASE_MS,
);
