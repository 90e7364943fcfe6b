import { once } from 'node:events';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { anOp, MemoryConsumerStore, MemoryOpStore } from '@tidemark/op-store/testing';
import { Consumers } from '@tidemark/relay';
import { Metrics } from '@tidemark/service-kit';
import { WebhooksFile } from './file.ts';
import { openWebhooks } from './open.ts';
import { Poster, type PosterOptions } from './post.ts';

const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-webhooks-'));
afterAll(() => rmSync(folder, { recursive: true }));

const file = path.join(folder, 'webhooks.json');
const CRM = { name: 'crm', stream: 's', url: 'http://127.0.0.1:1/in', secret_file: 'secret' };
const fileWith = (...webhooks: object[]): string => JSON.stringify({ webhooks });
const secretOf = (bytes: number): string => `# live\nwhsec_${Buffer.alloc(bytes, 1).toString('base64')}\n`;
writeFileSync(path.join(folder, 'secret'), secretOf(16));
writeFileSync(path.join(folder, 'wrong'), 'whsec_c2VjcmV0\nnot base64\n');
writeFileSync(path.join(folder, 'wrapped'), `whsec_${'A'.repeat(64)}\n${'A'.repeat(22)}==\n`);
writeFileSync(path.join(folder, 'wide'), '\ufeffwhsec_c2VjcmV0\r\n', 'utf16le');

/** A running relay may be reading the file, and must not see it empty. */
function replaceFile(name: string, text: string): void {
  writeFileSync(`${name}.new`, text);
  renameSync(`${name}.new`, name);
}

function read(text: string) {
  writeFileSync(file, text);
  return new WebhooksFile(file, new ManualTime()).read();
}

describe('the file', () => {
  test('has defaults, keeps all digits of a seq, and shares 64 MiB among its batches', async () => {
    const limits = { ops: 100, bytes: 1024 * 1024 };
    const secretFile = path.join(folder, 'secret');
    expect(await read(`\ufeff${fileWith(CRM)}`)).toMatchObject([{ from: 'head', parkOn: [], limits, secretFile }]);
    const large = fileWith({ ...CRM, from: 1 }).replace(':1}', ':9007199254740993}');
    expect(await read(large)).toMatchObject([{ from: 9007199254740993n }]);
    const many = await read(fileWith(...Array.from({ length: 128 }, (_, at) => ({ ...CRM, stream: `s${at}` }))));
    expect(many[0]?.limits.bytes).toBe(512 * 1024);
  });

  test('makes a webhook with a payload send single events, and keeps the fractions of a filter', async () => {
    const [one] = await read(fileWith({ ...CRM, payload: '', headers: { 'X-A': '/a/b' }, where: { n: 0.5 } }));
    const payload = { field: { path: [] }, headers: { 'X-A': { path: ['a', 'b'] } } };
    expect(one).toMatchObject({ limits: { ops: 1 }, payload, where: [{ field: 'n', test: 'eq', value: '0.5' }] });
  });

  test('gives a vendor the text of a secret as its key, also if another webhook decodes the same file', async () => {
    const secrets = new WebhooksFile(file, new ManualTime());
    const secretFile = path.join(folder, 'secret');
    const keys = [...(await secrets.keysIn(secretFile)), ...(await secrets.keysIn(secretFile, 'stripe'))];
    expect(keys.map((key) => key.symmetricKeySize)).toEqual([16, 30]);
    const [one] = await read(fileWith({ ...CRM, stream: '0.t', as: 'github', secret_file: 'wrong' }));
    expect(one).toMatchObject({ limits: { ops: 1 }, payload: { field: { path: ['body'] } } });
  });

  test('takes long secrets on lines of their own, with a byte order mark and CRLF', async () => {
    const secrets = path.join(folder, 'two');
    writeFileSync(secrets, `\ufeffwhsec_${'A'.repeat(64)}\r\nwhsec_${'B'.repeat(88)}\r\n`);
    const keys = await new WebhooksFile(file, new ManualTime()).keysIn(secrets);
    expect(keys.map((key) => key.symmetricKeySize)).toEqual([48, 66]);
  });

  test.each([
    ['{"webhooks":[', ''],
    ['[]', 'the document: must be an object with the list "webhooks"'],
    ['{"webhooks":[],"webhooks":[]}', 'the field "webhooks" is given twice'],
    [fileWith({ ...CRM, parkOn: [422] }), 'webhooks[0].parkOn: unknown field'],
    [fileWith({ ...CRM, name: undefined }), 'webhooks[0].name: must be 1 to 64'],
    [fileWith({ ...CRM, name: '..' }), 'webhooks[0].name: must be 1 to 64'],
    [fileWith({ ...CRM, stream: 'acme.*' }), 'webhooks[0].stream: must be the id of one stream'],
    [fileWith({ ...CRM, url: '127.0.0.1:1/in' }), 'webhooks[0].url: must be an http or https URL'],
    [fileWith({ ...CRM, url: 'http://me:word@127.0.0.1:1' }), 'webhooks[0].url: must be an http or https URL without'],
    [fileWith({ ...CRM, from: -1 }), 'webhooks[0].from: must be "head"'],
    [fileWith({ ...CRM, added: '2026-03-01' }), 'webhooks[0].added: must be a time'],
    [fileWith({ ...CRM, batch: 1.5 }), 'webhooks[0].batch: must be a whole number from 1 to 1000'],
    [fileWith({ ...CRM, ordered: false }), 'webhooks[0].ordered: false needs "as" or "payload"'],
    [fileWith({ ...CRM, except: { type: 'a' } }), 'webhooks[0].except: must list filters'],
    [fileWith({ ...CRM, except: [{}] }), 'webhooks[0].except[0]: must list filters with conditions'],
    [fileWith({ ...CRM, except: ['a'] }), 'webhooks[0].except[0]: expected a JSON object'],
    [fileWith({ ...CRM, park_on: [200] }), 'webhooks[0].park_on[0]: must be a whole number from 400 to 599'],
    [fileWith({ ...CRM, secret_file: `whsec_${'A'.repeat(43)}=` }), 'webhooks[0].secret_file: must be the path of a'],
    [fileWith({ ...CRM, secret_file: 'wide' }), `webhooks[0].secret_file: ${folder}/wide is UTF-16`],
    [
      fileWith({ ...CRM, secret_file: 'wrapped' }),
      `webhooks[0].secret_file: ${folder}/wrapped has a secret that continues`,
    ],
    [fileWith({ ...CRM, payload: '/~' }), 'webhooks[0].payload: must be the name of a field'],
    [fileWith({ ...CRM, payload: '', batch: 2 }), 'webhooks[0].batch: remove it'],
    [fileWith({ ...CRM, headers: { 'X-A': 'a' } }), 'webhooks[0].headers: needs "payload"'],
    [fileWith({ ...CRM, payload: '', headers: { host: 'a' } }), 'webhooks[0].headers.host: must map header names'],
    [fileWith({ ...CRM, where: 'paid' }), 'webhooks[0].where: expected a JSON object'],
    [fileWith({ ...CRM, where: { n: { gt: 2, lt: 1 } } }), 'webhooks[0].where: the conditions on "n" can never'],
    [fileWith({ ...CRM, as: 'paypal' }), 'webhooks[0].as: must be one of standard-webhooks, github'],
    [fileWith({ ...CRM, as: 'stripe' }), 'webhooks[0].stream: must be TENANT.TABLE'],
    [fileWith({ ...CRM, stream: '0.t', as: 'stripe', payload: '' }), 'webhooks[0].payload: remove it'],
    [fileWith({ ...CRM, stream: '0.t', as: 'stripe', batch: 2 }), 'webhooks[0].batch: remove it, because "as"'],
    [fileWith({ ...CRM, api_version: '2026-10' }), 'webhooks[0].api_version: remove it'],
    [fileWith(CRM, CRM), 'webhooks[1].name: an earlier webhook of this stream has this name'],
    [fileWith({ ...CRM, secret_file: 'none' }), `webhooks[0].secret_file: ${folder}/none is missing`],
    [
      fileWith({ ...CRM, secret_file: 'wrong' }),
      `webhooks[0].secret_file: ${folder}/wrong is not whsec_ and base64 in line 2`,
    ],
  ])('%s is refused with the place of its mistake', async (text, problem) => {
    await expect(read(text)).rejects.toThrow(`RELAY_WEBHOOKS_FILE: ${file}: ${problem}`);
  });

  test('is read again while the relay runs, a mistake pauses its webhooks, and a short key is a warning', async () => {
    const [time, random, stop] = [new ManualTime(), new SeededRandom(1), new AbortController()];
    const [consumers, opStore] = [new MemoryConsumerStore(), new MemoryOpStore()];
    const logged: object[] = [];
    const log = { info() {}, warn: (fields: object) => void logged.push(fields) };
    const parts = { clock: time, sleeper: time, random, log, metrics: new Metrics('relay') };
    const rules = new Consumers({ ...parts, consumers, database: opStore, keeping: (_, __, write) => write() });
    const lifetime = { log: async () => null } as Parameters<typeof openWebhooks>[1]['lifetime'];
    const added = new Date(time.now()).toISOString();
    await opStore.append('s', [anOp({ opId: 'old', wallClock: '' }), anOp({ opId: 'new', wallClock: added })]);
    writeFileSync(file, fileWith({ ...CRM, added }));
    const open = (await openWebhooks(file, { consumers, opStore, rules, lifetime, wakeups: { listen() {} } }, parts))!;
    const leased = async () => (await consumers.ofStream('s')).flatMap(({ name, lease }) => (lease ? [name] : []));
    expect(await consumers.ofStream('s')).toMatchObject([{ cursor: 1n }]);
    await rules.move(CRM, 2n);
    const running = open.run(stop.signal);
    while (`${await leased()}` !== 'crm') await turn(time.advance(1000));
    replaceFile(file, fileWith({ ...CRM, batch: 0 }));
    while (open.warnings().length === 0) await turn(time.advance(1000));
    await turn();
    expect([logged, await leased()]).toEqual([[{ reason: expect.stringContaining('webhooks[0].batch') }], []]);
    replaceFile(file, fileWith({ ...CRM, added }));
    while (`${await leased()}` !== 'crm') await turn(time.advance(1000));
    expect(await consumers.ofStream('s')).toMatchObject([{ cursor: 2n }]);
    replaceFile(file, fileWith({ ...CRM, name: 'other' }));
    while (`${await leased()}` !== 'other') await turn(time.advance(1000));
    expect(open.warnings()).toEqual([]);
    const short = path.join(folder, 'short');
    replaceFile(short, secretOf(15));
    replaceFile(file, fileWith({ ...CRM, secret_file: 'short' }));
    while (!open.warnings().join().includes('less than 16 bytes')) await turn(time.advance(1000));
    expect(logged).toContainEqual({ files: [short] });
    replaceFile(short, secretOf(16));
    while (open.warnings().length > 0) await turn(time.advance(1000));
    stop.abort();
    await running;
  });
});

describe('a request', () => {
  const body = Buffer.from('{}');

  /** Posts twice. */
  async function ask(receive: RequestListener, options: Partial<PosterOptions> = {}, stop = new AbortController()) {
    const counts = { requests: 0, connections: 0, endless: 0 };
    const server = createServer(receive).on('request', () => counts.requests++);
    await once(server.on('connection', () => counts.connections++).listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/in?key=hidden`;
    const poster = new Poster({ onEndless: () => counts.endless++, ...options });
    const reply = await poster.post({ url, headers: {}, body }, stop.signal);
    expect(await poster.post({ url, headers: {}, body }, stop.signal)).toEqual(reply);
    poster.close();
    server.close().closeAllConnections();
    return { ...reply, ...counts };
  }

  test('keeps its connection, and follows no redirect', async () => {
    const asked = await ask((_, response) => response.writeHead(307, { location: '/b', 'retry-after': '5' }).end('b'));
    expect(asked).toEqual({ kind: 'answered', status: 307, retryAfter: '5', requests: 2, connections: 1, endless: 0 });
  });

  test('cuts a response without end off, whether that is fast or slow, and counts its status', async () => {
    const fast: RequestListener = (_, response) => void response.write(Buffer.alloc(1024 * 1024));
    expect(await ask(fast, { bodyMs: 600_000 })).toMatchObject({ status: 200, connections: 2, endless: 2 });
    const slow: RequestListener = (_, response) => response.writeHead(500).flushHeaders();
    expect(await ask(slow, { bodyMs: 5 })).toMatchObject({ status: 500, connections: 2, endless: 2 });
  });

  test('ends when its receiver hangs or hangs up, or the relay stops', async () => {
    const reasonOf = (text: string) => ({ reason: expect.stringMatching(`^127.0.0.1:\\d+ ${text}`) });
    // The time runs out only once the receiver has the request.
    jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate', 'queueMicrotask'] });
    const timedOut = await ask(() => jest.advanceTimersByTime(10), { answerMs: 10 }).finally(() =>
      jest.useRealTimers(),
    );
    expect(timedOut).toMatchObject({ ...reasonOf('gave no response within 0.01 s$'), cause: 'timeout', requests: 2 });
    expect(await ask((request) => request.socket.destroy())).toMatchObject(reasonOf('closed the connection'));
    const stop = new AbortController();
    expect(await ask(() => stop.abort(), { answerMs: 600_000 }, stop)).toMatchObject({ kind: 'unanswered' });
  });

  test('names a host that does not resolve', async () => {
    const failure = Object.assign(new Error('getaddrinfo ENOTFOUND'), { code: 'ENOTFOUND' });
    const poster = new Poster({ onEndless() {}, lookup: (_host, _options, done) => setImmediate(done, failure, []) });
    const reply = await poster.post({ url: 'https://crm.invalid/in', headers: {}, body }, new AbortController().signal);
    const reason = expect.stringContaining('the name crm.invalid does not resolve (ENOTFOUND): check url');
    expect(reply).toEqual({ kind: 'unanswered', reason, cause: 'unsent' });
  });
});
