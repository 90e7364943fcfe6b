import { IncomingMessage } from 'node:http';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { gzipSync } from 'node:zlib';
import { SpecClient, SpecServer } from '../testing/server.ts';
import { listenPlainly } from './plain-listener.ts';
import { json } from './response.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

const BODY_BYTES = 10_000;
const BODY = Buffer.alloc(BODY_BYTES, 'x');
/** The last chunk may still be referenced by a stream. */
const CHUNKS_MAX = 1;

/** Sends a body in chunks of one byte. Returns how many of them are still in memory before the body ends. */
async function sendInSingleBytes(client: SpecClient, head: string, body: Buffer): Promise<number> {
  const chunks: WeakRef<Buffer>[] = [];
  const { push } = IncomingMessage.prototype;
  // A spy of Jest would keep every chunk.
  IncomingMessage.prototype.push = function (chunk: Buffer | null) {
    if (chunk !== null) chunks.push(new WeakRef(chunk));
    return push.call(this, chunk);
  };
  try {
    client.write(`${head}\r\nHost: x\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n`);
    client.socket.setNoDelay();
    // Node joins the chunks that it reads together, so each must arrive before the next is sent.
    for (const [at, byte] of body.entries()) {
      client.write(Buffer.from(`1\r\n${String.fromCharCode(byte)}\r\n`, 'latin1'));
      while (chunks.length <= at) await setImmediate();
    }
    // A WeakRef keeps its target alive until the current turn of the event loop ends.
    await setImmediate();
    collectGarbage();
    return chunks.filter((chunk) => chunk.deref() !== undefined).length;
  } finally {
    Reflect.deleteProperty(IncomingMessage.prototype, 'push');
    client.write('0\r\n\r\n');
  }
}

describe('a service', () => {
  let server: SpecServer;
  beforeEach(async () => {
    server = await SpecServer.start({ bodyBytesMax: 2 * BODY_BYTES, compressedBodies: true });
  });
  afterEach(() => server.close());

  test.each([
    ['a plain body', 'POST /slow HTTP/1.1', BODY, `${BODY_BYTES}`],
    ['a body in gzip', 'POST /slow HTTP/1.1\r\nContent-Encoding: gzip', gzipSync(BODY, { level: 0 }), `${BODY_BYTES}`],
    ['the body of a GET that waits', 'GET /slow HTTP/1.1', BODY, '"late"'],
  ])('OPS-4: holds no memory for each chunk of %s', async (_, head, body, response) => {
    const client = server.connect();
    expect(await sendInSingleBytes(client, head, body)).toBeLessThanOrEqual(CHUNKS_MAX);
    server.finish();
    expect(await client.all()).toMatch(new RegExp(`^HTTP/1.1 200 .*${response}$`, 's'));
  });

  test('ING-10: limits the compressed size of a chunked body, even if that decompresses to nothing', async () => {
    const body = Buffer.concat(Array<Buffer>(BODY_BYTES).fill(gzipSync('')));
    const head = 'POST /things/a HTTP/1.1\r\nHost: x\r\nContent-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n';
    const request = [Buffer.from(`${head}${body.length.toString(16)}\r\n`), body, Buffer.from('\r\n0\r\n\r\n')];
    expect(await server.talk(Buffer.concat(request))).toMatch(/^HTTP\/1.1 413 .*exceeded 20000 bytes"/s);
  });
});

test.each([BODY_BYTES, Infinity])(
  'OPS-4: a plain listener with the limit %d holds none for each chunk',
  async (limit) => {
    const respond = async (_request: IncomingMessage, body: Buffer | null) => json(`${body?.equals(BODY)}`);
    const listener = await listenPlainly({ host: '127.0.0.1', port: 0 }, respond, limit);
    try {
      const client = new SpecClient(Number(new URL(listener.url).port));
      expect(await sendInSingleBytes(client, 'POST / HTTP/1.1', BODY)).toBeLessThanOrEqual(CHUNKS_MAX);
      expect(await client.all()).toMatch(/^HTTP\/1.1 200 .*true/s);
    } finally {
      await listener.close();
    }
  },
);
