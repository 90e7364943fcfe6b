import path from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { Application, onDemand } from '../testing/application.ts';
import { root } from '../testing/root.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

let application: Application;
beforeAll(() => buildServices(), 120_000);
beforeEach(() => {
  application = new Application();
});
afterEach(() => application.remove());

/** Posts a whole body in this coding to a new ingest, and then asks for its readiness. */
async function post(node: string, coding: string) {
  const env = { TIDEMARK_DATA: path.join(application.folder, 'data'), INGEST_ADDR: '127.0.0.1:0' };
  const ingest = new ServiceProcess('ingest', env, [], root, node);
  try {
    const { url } = await ingest.listening();
    const compress = coding === 'gzip' ? gzipSync : zstdCompressSync;
    const body = Uint8Array.from(compress(JSON.stringify({ event_id: crypto.randomUUID() })));
    const headers = { 'content-type': 'application/json', 'content-encoding': coding };
    const response = await fetch(`${url}/v1/ingest?table=events`, { method: 'POST', headers, body });
    const readiness = await fetch(`${url}/readyz`);
    return { status: response.status, text: await response.text(), readiness: await readiness.text() };
  } finally {
    await ingest.destroy();
  }
}

const STORED = { status: 200, text: '{"ok":true}', readiness: expect.not.stringContaining('zstd') };

test('ING-10: on a Node that misreads zstd, ingest refuses such a body with a 503, and only then warns', async () => {
  const node = path.join(await onDemand('node-old-zstd'), 'node-old-zstd/bin/node');
  const why = expect.stringMatching(/Node 24\.18\.1 can take a truncated.*Node 24 from 24\.22 on/);
  expect(await post(node, 'gzip')).toEqual(STORED);
  expect(await post(node, 'ZSTD')).toEqual({ status: 503, text: why, readiness: why });
}, 300_000);

test('ING-10: on the Node of the checkout, a zstd body is stored', async () => {
  expect(await post(process.execPath, 'zstd')).toEqual(STORED);
}, 120_000);
