import { getEventListeners } from 'node:events';
import type { Op } from '@tidemark/wire';
import type { TokenSource } from './credentials.ts';
import { connectFold } from './fold-client.ts';
import { connectIngest } from './ingest-client.ts';
import { connectRelay } from './relay-client.ts';
import { ServiceError, type ServiceOptions } from './service.ts';
import { httpResponse, opsOf, type Script, ScriptedService } from './testing/service.ts';

const untyped = <T>(value: unknown) => value as T;
const service = () => new ScriptedService(() => null);

test('a URL is all that the options need; without one they are refused', () => {
  const { options } = service();
  for (const connect of [connectRelay, connectIngest, connectFold]) {
    const to = (given?: object) => () => connect(untyped<ServiceOptions>(given));
    expect(to({ url: 'http://service' })).not.toThrow();
    expect(to()).toThrow('url must be a URL such as http://127.0.0.1:8787, not undefined');
    expect(to({ ...options, url: 'service' })).toThrow('not "service"');
  }
});

test('an op with missing or wrong members is reported with its position, and nothing is sent', async () => {
  const [op] = opsOf('a') as [Op];
  const { extra: _, ...plain } = op;
  const { opId, ...nameless } = op;
  const relay = service();
  const problemOf = (bad: object) =>
    connectRelay(relay.options)
      .push('s', [op, untyped<Op>(bad)])
      .then(String, String);
  expect(await problemOf(plain)).toBe('TypeError: ops[1]: extra missing');
  expect(await problemOf({ ...nameless, op_id: opId })).toBe(
    'TypeError: ops[1]: opId missing; unknown: op_id (write opId)',
  );
  expect(await problemOf({ ...op, author: null })).toBe('TypeError: ops[1].author must be a string, not object');
  expect(await problemOf({ ...op, value: 7 })).toBe('TypeError: ops[1].value must be a string, not number');
  await expect(connectRelay(relay.options).push('s', untyped(op))).rejects.toThrow('ops must be an array of ops');
  expect(relay.seen).toEqual([]);
});

test('a missing stream and a record that is not a string are reported as such', async () => {
  const { options } = service();
  await expect(connectRelay(options).pull(untyped<string>(undefined), 0n)).rejects.toThrow(
    'a stream, kind or id must be a string, not undefined',
  );
  for (const post of [connectIngest(options).post([untyped({})]), connectIngest(options).postOne(untyped({}))])
    await expect(post).rejects.toThrow('a record, as JSON text, must be a string, not object');
});

describe('a function as token', () => {
  const page = () => httpResponse(200, '{"ops":[],"next":9}');
  const ENDED = 'the right to read this stream has ended\n';

  /** A source that keeps its token until that is refused. */
  function renewing(): TokenSource {
    let issued = 1;
    return async ({ refused }) => `t${refused ? ++issued : issued}`;
  }

  function relayWith(token: string | TokenSource, script: Script, attemptsMax = 1) {
    const scripted = new ScriptedService(script, { token, retry: { attemptsMax } });
    const sent = () => scripted.seen.map(({ headers }) => headers.authorization?.replace('Bearer ', ''));
    return { scripted, sent, relay: connectRelay(scripted.options) };
  }

  test.each([401, 403])('after a %i the request is sent once more, at once and with a new token', async (status) => {
    const renewed = relayWith(renewing(), (_, nth) => (nth === 1 ? httpResponse(status) : page()));
    expect(await renewed.relay.pull('s', 0n)).toMatchObject({ next: 9n });
    expect([renewed.sent(), renewed.scripted.waits]).toEqual([['t1', 't2'], []]);
    const refused = relayWith(renewing(), () => httpResponse(status), 8);
    await expect(refused.relay.pull('s', 0n)).rejects.toMatchObject({ status, outcome: 'not-done' });
    expect(refused.sent()).toEqual(['t1', 't2']);
  });

  test('a fixed token is not sent again, nor is a request that was partly carried out', async () => {
    const fixed = relayWith('t', () => httpResponse(401), 8);
    await expect(fixed.relay.pull('s', 0n)).rejects.toMatchObject({ status: 401 });
    const partly = relayWith(renewing(), () => httpResponse(403, '', { 'tidemark-outcome': 'partly' }), 8);
    await expect(partly.relay.pull('s', 0n)).rejects.toMatchObject({ outcome: 'partly' });
    expect([fixed.sent(), partly.sent()]).toEqual([['t'], ['t1']]);
  });

  test('a tail goes on although one token after the other expires during its wait', async () => {
    const statuses = [401, 401, 403];
    const { relay, sent } = relayWith(renewing(), (_, nth) =>
      nth > 3 ? page() : httpResponse(statuses[nth - 1]!, ENDED),
    );
    expect((await relay.tail('s', 0n).next()).value).toMatchObject({ next: 9n });
    expect(sent()).toEqual(['t1', 't2', 't3', 't4']);
  });

  test('events connect again with a new token', async () => {
    const events = () => httpResponse(200, 'data: {"ops":[],"next":9}\n\n', { 'content-type': 'text/event-stream' });
    const { relay, sent } = relayWith(renewing(), (_, nth) => (nth === 1 ? httpResponse(401) : events()));
    const pages = relay.events('s', 0n);
    expect((await pages.next()).value).toMatchObject({ next: 9n });
    await pages.return();
    expect(sent()).toEqual(['t1', 't2']);
  });

  test('if it fails or hangs, the attempt has failed and nothing was sent', async () => {
    const turns = [() => Promise.reject(new Error('offline')), () => new Promise<string>(() => undefined), () => 't'];
    const patient = relayWith(() => turns.shift()!(), page, 3);
    await patient.scripted.ended(patient.relay.pull('s', 0n));
    expect(patient.sent()).toEqual(['t']);
    const cause = new Error('offline');
    const failed = relayWith(() => Promise.reject(cause), page).relay.pull('s', 0n);
    await expect(failed).rejects.toMatchObject({ message: 'no token: offline', outcome: 'not-done', cause });
  });

  test('it ends the call with a 401 of its own, and an abort does not wait for it', async () => {
    const signedOut = new ServiceError('signed out', { status: 401, outcome: 'not-done' });
    const ended = relayWith(() => Promise.reject(signedOut), page, Infinity).relay.pull('s', 0n);
    await expect(ended).rejects.toMatchObject({ status: 401, message: 'no token: signed out' });
    const leave = new AbortController();
    const hanging = relayWith(() => new Promise(() => undefined), page).relay.pull('s', 0n, { signal: leave.signal });
    leave.abort();
    await expect(hanging).rejects.toMatchObject({ message: 'aborted', outcome: 'not-done' });
  });

  test.each(['<html>\n</html>', '\nt', 'a\0b', 'a\x7fb', '€'])(
    '%j cannot be sent, and counts as refused',
    async (bad) => {
      const renewed = relayWith(({ refused }) => (refused ? 'new' : bad), page);
      await renewed.relay.pull('s', 0n);
      expect(renewed.sent()).toEqual(['new']);
      for (const token of [bad, () => bad]) {
        const { relay, sent } = relayWith(token, page, Infinity);
        const message = expect.stringContaining('not a valid header value');
        await expect(relay.pull('s', 0n)).rejects.toMatchObject({ status: 401, outcome: 'not-done', message });
        expect(sent()).toEqual([]);
      }
    },
  );

  test('a token may end with the line break of its file, which fetch drops', async () => {
    expect(await relayWith(() => 't\r\n', page).relay.pull('s', 0n)).toMatchObject({ next: 9n });
  });

  test('what is no token is never sent as text', async () => {
    expect(() => relayWith(untyped(Promise.resolve('t')), page)).toThrow('token must be a string or a function');
    const { relay, sent } = relayWith(() => untyped({ access_token: 't' }), page);
    await expect(relay.pull('s', 0n)).rejects.toThrow('the result of the function token must be a string, not object');
    expect(sent()).toEqual([]);
  });
});

test('calls work without what Safari 16 lacks, and leave no listener on the signal of their caller', async () => {
  const lacking = [jest.spyOn(AbortSignal, 'any'), jest.spyOn(URL, 'canParse')];
  const { signal } = new AbortController();
  const text = '{"ops":[],"next":9}';
  const { options } = new ScriptedService((_, nth) =>
    nth === 1
      ? httpResponse(200, text)
      : httpResponse(200, `data: ${text}\n\n`, { 'content-type': 'text/event-stream' }),
  );
  await connectRelay(options).pull('s', 0n, { signal });
  const pages = connectRelay(options).events('s', 0n, { signal });
  await pages.next();
  await pages.return();
  const calls = lacking.flatMap(({ mock }) => mock.calls as unknown[]);
  jest.restoreAllMocks();
  expect([calls, getEventListeners(signal, 'abort')]).toEqual([[], []]);
});

test('the option fetch is called without a receiver, as a browser demands', async () => {
  const fetch = jest.fn(async () => httpResponse(200, '{"ops":[],"next":9}'));
  await connectRelay({ ...service().options, fetch }).pull('s', 0n);
  expect(fetch.mock.contexts).toEqual([undefined]);
});

test('a 403 that is not from the service names a gateway and the size of the body', async () => {
  const { options } = new ScriptedService(() => httpResponse(403, 'Forbidden'));
  await expect(connectIngest(options).postOne('{"a":"€"}')).rejects.toThrow('a gateway refused a body of 11 bytes');
  await expect(connectRelay(options).events('s', 0n).next()).rejects.toThrow('a gateway refused the request');
  const own = new ScriptedService(() => httpResponse(403, 'no grant', { 'tidemark-outcome': 'not-done' }));
  await expect(connectIngest(own.options).postOne('{}')).rejects.toThrow(/^status 403: no grant$/);
});
