import { readFileSync } from 'node:fs';
import { request } from 'node:http';
import { sign } from '@octokit/webhooks-methods';
import { servicePids } from '../testing/launcher.ts';
import { buildServices } from '../testing/service-process.ts';
import { statusOfPost, postWithToken } from './library-cases.ts';
import { SenderSite } from './sender-site.ts';

const FORGED = 1000;
const BODY = Buffer.alloc(1024 * 1024, 'x');
/** The peak under 100 concurrent pushes of 8 MB with the default TIDEMARK_BODIES_BYTES. */
const STATED_MIB = 790;

let site: SenderSite;
beforeAll(async () => {
  await buildServices();
  site = await SenderSite.create();
  site.write('tables/0/tables/hook.json', { sender: { format: 'github', secret: 'hook' } });
  site.write('tables/0/tables/plain.json', { sender: { format: 'json' } });
  site.write('secrets/hook', 'the secret');
  await site.start('ingest', 'relay');
}, 120_000);
afterAll(() => site.remove());

const addressOf = (table: string): string => `${site.urls.ingest}/v1/in/0/${table}`;
const headersOf = (id: string, signature: string) => ({
  'x-github-delivery': id,
  'x-github-event': 'push',
  'x-hub-signature-256': signature,
});

/** Sends all of a forged body but its last byte, so that the service holds it until `finish` is called. */
function forge(length: object): { written: Promise<unknown>; status: Promise<number | 'cut'>; finish(): void } {
  const headers = { ...headersOf('forged', `sha256=${'0'.repeat(64)}`), ...length };
  const sent = request(addressOf('hook'), { method: 'POST', headers, agent: false });
  const status = new Promise<number | 'cut'>((resolve) => {
    sent.on('response', (answer) => resolve(answer.resume().statusCode ?? 0)).on('error', () => resolve('cut'));
  });
  const written = Promise.race([new Promise((resolve) => sent.write(BODY.subarray(1), resolve)), status]);
  return { written, status, finish: () => void sent.end(BODY.subarray(0, 1)) };
}

/** A webhook and a request with a token, each at the first attempt. */
async function sendReal(id: string): Promise<number[]> {
  const body = JSON.stringify({ commits: 'x'.repeat(25_000) });
  const signed = statusOfPost(addressOf('hook'), headersOf(id, await sign('the secret', body)), body);
  return Promise.all([signed, postWithToken(addressOf('plain'), { event_id: id })]);
}

test.each([
  ['with a length', { 'content-length': BODY.length }],
  ['in chunks', {}],
])(
  'SND-4, OPS-4: 1,000 forged bodies of 1 MiB %s stay within the stated memory, while real senders are served',
  async (name, length) => {
    const before = (await site.ops('0.hook')).length;
    const forged = Array.from({ length: FORGED }, () => forge(length));
    let isArriving = true;
    void Promise.all(forged.map(({ written }) => written)).then(() => (isArriving = false));
    const real: number[] = [];
    do real.push(...(await sendReal(`${name} ${real.length}`)));
    while (isArriving);
    real.push(...(await sendReal(`${name}, all held`)));
    for (const one of forged) one.finish();
    const ends = Map.groupBy(await Promise.all(forged.map(({ status }) => status)), (status) => status);

    const status = readFileSync(`/proc/${servicePids(site).get('ingest')}/status`, 'utf8');
    const peakMib = Math.round(Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)?.[1]) / 1024);
    const counts = [...ends].map(([end, all]) => `${all.length} x ${end}`).join(', ');
    process.stderr.write(`${name}: peak ${peakMib} MiB; forged: ${counts}; ${real.length} real requests\n`);
    expect(peakMib).toBeLessThan(STATED_MIB);
    expect(new Set(real)).toEqual(new Set([200]));
    expect([ends.has(401), ends.has(503), ends.has(200)]).toEqual([true, true, false]);
    expect(await site.ops('0.hook')).toHaveLength(before + real.length / 2);
  },
  120_000,
);
