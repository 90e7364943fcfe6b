import type { Op } from '@tidemark/wire';
import { connectFold } from './fold-client.ts';
import { connectIngest } from './ingest-client.ts';
import { connectRelay } from './relay-client.ts';
import type { ServiceOptions } from './service.ts';
import { opsOf, ScriptedService } from './testing/service.ts';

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
