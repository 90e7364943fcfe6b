// What one caller can do to a service whose heap is capped, and what the others get meanwhile.
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { until } from '@tidemark/kernel/testing';
import { anOp } from '@tidemark/op-store/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { encodePush } from '@tidemark/wire';
import { ask } from '../testing/http.ts';
import { start, tidemarkLog } from '../testing/lifetime-drill.ts';
import { closedAfterTest, newDatabase, newFolder } from '../testing/lifetime-places.ts';
import { type ServiceProcess, buildServices } from '../testing/service-process.ts';

beforeAll(buildServices, 120_000);

const CAPPED = { NODE_OPTIONS: '--max-old-space-size=256' };
const ADDRESSES = { RELAY_ADDR: '127.0.0.1:0', INGEST_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
const newEnv = (): NodeJS.ProcessEnv => ({ TIDEMARK_DATA: newFolder(), ...ADDRESSES });

/** The peak of its memory, and its processor time so far, which other work on the machine does not stretch. */
function usageOf({ pid }: ServiceProcess): { peakMib: number; seconds: number } {
  const peakKib = /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ').slice(11, 13);
  return { peakMib: Number(peakKib) / 1024, seconds: (Number(user) + Number(system)) / 100 };
}

let lamport = 0n;

function write(relay: string, stream: string, targetId: string, field: string, value: string, opType = 'set') {
  const op = { domain: 'todo', targetKind: 'item', targetId, field, value, opType, lamport: ++lamport };
  return ask(`${relay}/streams/${stream}/ops`, String(encodePush([anOp({ ...op, opId: `op-${lamport}` })])));
}

test('OPS-4: 50 readers that stall on pages of 7 MB are cut off, and others are served', async () => {
  const { service, url } = await start('relay', { ...newEnv(), ...CAPPED });
  await write(url, 'big', 'a', 'f', 'x'.repeat(7_000_000));
  const metric = async (name: string) => {
    const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n');
    return Number(lines.find((line) => line.startsWith(name))?.split(' ')[1]);
  };
  const { hostname, port, host } = new URL(url);
  for (let limit = 1; limit <= 50; limit++) {
    const socket = connect(Number(port), hostname).on('error', () => {});
    closedAfterTest({ close: async () => void socket.destroy() });
    socket.write(`GET /streams/big/ops?limit=${limit} HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
    // It takes no more than what fills its buffer.
    await new Promise((resolve) => socket.once('readable', resolve));
    expect((await fetch(`${url}/streams/other/ops`)).status).toBe(200);
  }
  // The time limit of the test is below the two minutes that a stalled reader has otherwise.
  await until(async () => (await metric('tidemark_http_held_bytes{kind="answers"')) <= 192 * 1024 * 1024);
  expect((await (await fetch(`${url}/streams/big/ops`)).text()).length).toBeGreaterThan(7_000_000);
  expect(usageOf(service).peakMib).toBeLessThan(900);
});

test.each([
  ['that are no JSON', 'x\n'],
  ['that seem to go on', '{,\n'],
])('ING-14: 16 MiB of lines %s are refused within seconds', async (_, line) => {
  const { service, url } = await start('ingest', { ...newEnv(), ...CAPPED });
  const before = usageOf(service).seconds;
  const body = line.repeat((16 * 1024 * 1024) / line.length);
  const headers = { 'content-type': 'application/x-ndjson' };
  const answer = await fetch(`${url}/v1/ingest?table=events`, { method: 'POST', headers, body });
  expect([answer.status, answer.headers.get('tidemark-outcome')]).toEqual([400, 'not-done']);
  expect(await answer.text()).toContain('too many failed records: more than 100000');
  const { peakMib, seconds } = usageOf(service);
  process.stderr.write(
    `${JSON.stringify(line)}: ${(seconds - before).toFixed(1)} s, peak ${Math.round(peakMib)} MiB\n`,
  );
  expect(seconds - before).toBeLessThan(10);
  expect(peakMib).toBeLessThan(400);
});

interface Part {
  readonly members: readonly { readonly field: string; readonly value: string }[];
  readonly next: string | null;
}

async function growDocument(env: NodeJS.ProcessEnv): Promise<void> {
  const relay = (await start('relay', env)).url;
  const folding = await start('fold-worker', env);
  const value = 'x'.repeat(1_000_000);
  for (const id of ['a', 'z']) await write(relay, 's', id, 'f', '1');
  await ask(`${folding.url}/v1/streams/s/watermark?min_seq=2&wait=55`);
  const subscribed = await ask<{ next: string }>(`${folding.url}/v1/streams/s/changes/item`);
  for (let n = 100; n < 200; n++) await write(relay, 's', 'big', `f${n}`, value);
  await ask(`${folding.url}/v1/streams/s/watermark?min_seq=102&wait=55`);
  await folding.close();

  // This worker finds the document stored, as after an upgrade.
  const { service, url } = await start('fold-worker', { ...env, ...CAPPED });
  const stream = `${url}/v1/streams/s`;
  const before = usageOf(service).seconds;
  const reads = Array<string>(8).fill('documents/item/big');
  reads.push('documents/item?after=a', `changes/item?since=${subscribed.next}`);
  for (const answer of await Promise.all(reads.map((place) => fetch(`${stream}/${place}`))))
    expect([answer.status, await answer.text()]).toEqual([413, expect.stringMatching(/big.*16777216 bytes.*parts/)]);
  const { seconds } = usageOf(service);
  expect(seconds - before).toBeLessThan(10);
  expect(await ask(`${stream}/documents/item`)).toMatchObject({ documents: [{ id: 'a' }], next: 'a' });
  expect(await ask(`${stream}/documents/item?after=big`)).toMatchObject({ documents: [{ id: 'z' }], next: null });
  expect(await ask(`${stream}/changes/item?prefix=a`)).toMatchObject({ documents: [{ id: 'a' }], complete: true });

  const fields = new Set<string>();
  for (let after: string | null = ''; after !== null;) {
    const part: Part = await ask(`${stream}/parts/item/big?after=${after}`);
    for (const member of part.members) if (member.value === value) fields.add(member.field);
    after = part.next;
  }
  expect(fields.size).toBe(100);
  expect(await tidemarkLog(env, 'verify', '--views')).toMatchObject({ code: 0 });

  await write(relay, 's', 'big', '', '', 'delete');
  await write(relay, 's', 'wide', 'f', value.repeat(2));
  await ask(`${stream}/watermark?min_seq=104&wait=55`);
  const changed = await ask(`${stream}/changes/item?since=${subscribed.next}`);
  expect(changed).toMatchObject({ reset: false, removed: ['big'], documents: [{ id: 'wide' }] });
  const { peakMib } = usageOf(service);
  process.stderr.write(`ten refusals: ${(seconds - before).toFixed(1)} s, peak ${Math.round(peakMib)} MiB\n`);
  expect(peakMib).toBeLessThan(600);
}

const LARGE = 'FLD-10: a document of 100 MB is refused, read in parts, verified and deleted';

test(`${LARGE} on SQLite`, () => growDocument(newEnv()), 200_000);

serverTests('postgres')(
  `${LARGE} on Postgres`,
  async ({ endpoint }) =>
    growDocument({ ...newEnv(), TIDEMARK_STORE: 'postgres', DATABASE_URL: await newDatabase(endpoint) }),
  200_000,
);
