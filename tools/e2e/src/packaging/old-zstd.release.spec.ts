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

/** Posts a whole body in each coding to a new ingest, and resolves to the warnings that it has logged by its end. */
async function warningsAfter(node: string, codings: readonly string[]): Promise<string[]> {
  const env = { TIDEMARK_DATA: path.join(application.folder, 'data'), INGEST_ADDR: '127.0.0.1:0' };
  const ingest = new ServiceProcess('ingest', env, [], root, node);
  try {
    const { url } = await ingest.listening();
    for (const coding of codings) {
      const compress = coding === 'gzip' ? gzipSync : zstdCompressSync;
      const body = Uint8Array.from(compress(JSON.stringify({ event_id: crypto.randomUUID() })));
      const headers = { 'content-type': 'application/json', 'content-encoding': coding };
      const response = await fetch(`${url}/v1/ingest?table=events`, { method: 'POST', headers, body });
      expect(await response.json()).toEqual({ ok: true });
    }
    await ingest.stop();
    return ingest.warnings();
  } finally {
    await ingest.destroy();
  }
}

test('ING-10: on a Node that misreads zstd, ingest warns once, and only if it gets such a body', async () => {
  const node = path.join(await onDemand('node-old-zstd'), 'node-old-zstd/bin/node');
  const warning = expect.stringMatching(/"node":"24\.18\.1".*truncated zstd body.*Node 24 from 24\.22 on/);
  expect(await warningsAfter(node, ['gzip'])).toEqual([]);
  expect(await warningsAfter(node, ['zstd', 'zstd'])).toEqual([warning]);
  expect(await warningsAfter(node, ['ZSTD'])).toEqual([warning]);
}, 300_000);

test('ING-10: on the Node of the checkout, a zstd body causes no warning', async () => {
  expect(await warningsAfter(process.execPath, ['zstd'])).toEqual([]);
}, 120_000);
