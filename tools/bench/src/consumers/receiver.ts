import { strict as assert } from 'node:assert';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { Worker } from 'node:worker_threads';

/** Posts the bodies one after the other with Node's own client, as the relay does, and tells when it is done. */
const BARE_LOOP = `
  const { parentPort, workerData: { url, bodies, cursorFile } } = require('node:worker_threads');
  const http = require('node:http');
  const fs = require('node:fs');
  const cursor = cursorFile && fs.openSync(cursorFile, 'w');
  const options = { method: 'POST', agent: new http.Agent({ keepAlive: true }), headers: { 'content-type': 'application/json' } };
  parentPort.on('message', async () => {
    for (const [at, body] of bodies.entries()) {
      await new Promise((resolve) => http.request(url, options, (response) => response.resume().on('end', resolve)).end(body));
      if (!cursorFile) continue;
      fs.writeSync(cursor, String(at).padStart(20), 0);
      fs.fdatasyncSync(cursor);
    }
  });`;

/** The op ids of a batch, or the id of a single event. */
function idsIn(body: Buffer): string[] {
  const { ops, id } = JSON.parse(String(body)) as { ops?: { op: { op_id: string } }[]; id: string };
  return ops?.map(({ op }) => op.op_id) ?? [id];
}

/** A receiver on loopback. `/hang` never answers; any other path keeps the body, and parses it only after the run. */
export class Receiver {
  readonly #server = http.createServer((request, response) => this.#receive(request, response));
  #bodies: Buffer[] = [];
  #firstMs = 0;
  #wanted: { readonly requests: number; readonly resolve: (ms: number) => void } | null = null;
  /** Requests that have arrived at `/hang`. */
  hanging = 0;

  static async start(): Promise<Receiver> {
    const receiver = new Receiver();
    await once(receiver.#server.listen(0, '127.0.0.1'), 'listening');
    return receiver;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The time from the first of so many requests to the last, which must have exactly these ops in this order. */
  async receive(requests: number, ids: readonly string[], begin: () => unknown): Promise<number> {
    this.#bodies = [];
    const received = new Promise<number>((resolve) => (this.#wanted = { requests, resolve }));
    await begin();
    const ms = await received;
    assert.equal(this.#bodies.flatMap(idsIn).join(), ids.join(), 'the receiver has not got each op once and in order');
    return ms;
  }

  /** A thread that posts the bodies of the last run again whenever it gets a message, and may sync a cursor. */
  bareLoop(cursorFile?: string): Worker {
    const workerData = { url: this.url, bodies: this.#bodies, cursorFile };
    return new Worker(BARE_LOOP, { eval: true, workerData, execArgv: ['--input-type=commonjs'] });
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  #receive(request: http.IncomingMessage, response: http.ServerResponse): void {
    if (request.url === '/hang') return void request.resume().on('end', () => this.hanging++);
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      this.#bodies.push(Buffer.concat(chunks));
      if (this.#bodies.length === 1) this.#firstMs = performance.now();
      response.writeHead(204).end();
      if (this.#bodies.length === this.#wanted?.requests) this.#wanted.resolve(performance.now() - this.#firstMs);
    });
  }
}
