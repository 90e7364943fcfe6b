import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { NO_SECRET_FILE } from '@tidemark/kernel/files';
import { printedBy } from '../testing/printed.ts';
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

describe('a token in place of its source', () => {
  const TOKEN = `tdm_${'aB3-_'.repeat(8)}xyz`;
  const JWT = 'eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhIn0.c2lnbmF0dXJl';
  const SOURCES = ['token-file', 'token-env', 'token-command'];
  const RELAY = 'http://127.0.0.1:1';
  const contexts = path.join(folder, 'tidemark/contexts.json');
  const set = (...args: string[]) => printedBy(['context', 'set', 'prod', '--relay', RELAY, ...args]);

  beforeEach(() => {
    jest.replaceProperty(process, 'env', { ...process.env, XDG_CONFIG_HOME: folder });
    rmSync(contexts, { force: true });
  });
  afterEach(() => jest.restoreAllMocks());

  test.each(SOURCES)('is refused by context set --%s', async (source) => {
    for (const token of [TOKEN, JWT]) {
      const { code, stdout, stderr } = await set(`--${source}`, token);
      expect([code, stdout]).toEqual([2, '']);
      expect(stderr).toMatch(/^--token-\w+: this is the token itself; name the [a-z ]+; nothing was saved\n$/);
    }
    expect(existsSync(contexts)).toBe(false);
  });

  test.each([
    ['token-file', `/etc/${TOKEN}`],
    ['token-env', TOKEN],
    ['token-env', JWT],
    ['token-command', TOKEN],
    ['token-command', `false ${TOKEN}`],
  ])('is not printed if a context already has it as its %s', async (source, value) => {
    mkdirSync(path.dirname(contexts), { recursive: true });
    writeFileSync(contexts, JSON.stringify({ prod: { relay: RELAY, [source]: value } }));
    const lines = ['context list', 'context list --json', 'context set prod --json', 'status --context prod'];
    const printed = [];
    for (const line of lines) printed.push(await printedBy(line.split(' ')));
    expect(printed.map(({ code }) => code)).toEqual([0, 0, 0, 2]);
    expect(printed[0]!.stdout).toContain('(hidden token)');
    expect(JSON.stringify(printed)).not.toMatch(/tdm_|eyJ/);
  });

  test('is not printed for an unset variable, whatever its form', async () => {
    expect((await set('--token-env', 'hunter2')).code).toBe(0);
    const { stderr } = await printedBy(['status', '--context', 'prod']);
    expect(stderr).toBe('--token-env: the environment variable must give one token and nothing else\n');
  });

  test('is hidden in the message about any other argument', async () => {
    const { stderr } = await printedBy(['status', '--context', TOKEN]);
    expect(stderr).toContain('no context "(hidden token)"');
  });

  test('is not suspected of a file that does not exist yet', async () => {
    expect((await set('--token-file', 'tdm_prod.token')).code).toBe(0);
  });
});
