import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { NO_SECRET_FILE } from '@tidemark/kernel/files';
import { targetOf } from './contexts.ts';

const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-token-'));
const file = path.join(folder, 'token');
afterAll(() => rmSync(folder, { recursive: true }));

test('the comments of a token file are not sent', async () => {
  const server = createServer(({ headers }, response) => response.end(JSON.stringify(headers)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  try {
    writeFileSync(file, '\ufeff# production\r\nabc\r\n');
    const values = { 'token-file': file, relay: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
    expect(await targetOf({ values }).api('relay').request('GET', '/')).toMatchObject({ authorization: 'Bearer abc' });
    writeFileSync(file, '#\n');
    expect(() => targetOf({ values })).toThrow('--token-file: has only comments');
  } finally {
    server.close().closeAllConnections();
  }
});

test('a token that is given in place of its file is not shown', () => {
  expect(() => targetOf({ values: { 'token-file': 'hunter2' } })).toThrow(new Error(`--token-file: ${NO_SECRET_FILE}`));
});
