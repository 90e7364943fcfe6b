import { Fault } from '@tidemark/kernel';
import { serverTests } from '@tidemark/tools-services/testing';
import { type ApiError, NatsError } from 'nats';
import { ConnectionLost, NoResponse, faultOf, isTransient, outcomeOf } from './errors.ts';
import { SpecBroker, TENANT, operatorOf, publish } from '../testing/jetstream/broker.ts';

const natsTest = serverTests('nats');

let spec: SpecBroker | undefined;
afterEach(() => spec?.end());

function refusal(err_code: number | undefined, description: string, code = 400): NatsError {
  const error = new NatsError(description, `${code}`);
  error.api_error = { code, description, ...(err_code !== undefined && { err_code }) } as ApiError;
  return error;
}

natsTest('BRK-3: the refusal of a server with too many bytes is recognised as full', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker } = await spec.start({}, 3000n);
  await publish(broker, ''.padEnd(2000));
  expect(await publish(broker, ''.padEnd(2000))).toEqual({ kind: 'full', detail: 'maximum bytes exceeded (10077)' });
});

for (const [limit, text] of [
  [{ max_msgs: 1 }, 'maximum messages exceeded'],
  [{ max_msgs_per_subject: 1, discard_new_per_subject: true }, 'maximum messages per subject exceeded'],
] as const) {
  natsTest(`BRK-3: the refusal of the server is recognised as full: ${text}`, async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const { broker } = await spec.start();
    await using operator = await operatorOf(nats.endpoint);
    await operator.streams.update(`${spec.prefix}_INGEST_${TENANT}`, limit);
    await publish(broker, 'a');
    expect(await publish(broker, 'b')).toEqual({ kind: 'full', detail: `${text} (10077)` });
  });
}

test.each([
  ['storage directory is read-only', 'unknown'],
  ['maximum bytes exceeded by the disk', 'unknown'],
  ['', 'unknown'],
  ['maximum bytes exceeded', 'full'],
])('BRK-3: only known refusals mean a full queue: %j is %s', (description, kind) => {
  expect(outcomeOf(refusal(10077, description), 1).kind).toBe(kind);
});

test.each([
  ['no leader', refusal(10008, 'JetStream system temporarily unavailable', 503), true],
  ['a leader that steps down', refusal(undefined, 'raft: not leader', 503), true],
  ['a leader that ends', refusal(10077, 'store is closed', 503), true],
  ['another copy under way', refusal(10158, 'duplicate message id is in process', 409), true],
  ['another write of the subject under way', refusal(10164, 'wrong last sequence'), true],
  ['too much at once', refusal(10167, 'too many requests', 429), true],
  ['something new that passes', refusal(10999, 'not now', 503), true],
  ['something new', refusal(10999, 'no'), false],
  ['a full queue', refusal(10077, 'maximum bytes exceeded', 503), false],
  ['a full server', refusal(10023, 'insufficient resources', 503), false],
  ['a lost race', refusal(10071, 'wrong last sequence: 7'), false],
])('BRK-4: a request that ends with %s is sent again: %j', (_, thrown, again) => {
  expect(isTransient(thrown)).toBe(again);
});

test('BRK-3: a full account is a full queue', () => {
  const full = refusal(10002, 'resource limits exceeded for account');
  expect([1, 2].map((sends) => outcomeOf(full, sends).kind)).toEqual(['full', 'unavailable']);
});

test('BRK-3: full is no certain refusal if an earlier copy got no answer', () => {
  expect(outcomeOf(refusal(10077, 'maximum bytes exceeded'), 2).kind).toBe('unavailable');
});

test.each([
  ['no answer', new NoResponse('no connection'), 'unavailable'],
  ['a broken connection', new ConnectionLost('broke'), 'unavailable'],
  ['a timeout', new NatsError('TIMEOUT', 'TIMEOUT'), 'unavailable'],
  ['no responders', new NatsError('503', '503'), 'unavailable'],
  ['no leader', refusal(10008, 'JetStream system temporarily unavailable'), 'unavailable'],
  ['no resources', refusal(10023, 'insufficient resources'), 'unavailable'],
  ['another stream', refusal(10060, 'expected stream does not match'), 'unknown'],
  ['a missing right', new NatsError('permissions', 'PERMISSIONS_VIOLATION'), 'unknown'],
  ['a defect', new TypeError('x is not a function'), 'unknown'],
])('ING-2: a publish that ends with %s is never a certain refusal', (_, thrown, kind) => {
  expect(outcomeOf(thrown, 1).kind).toBe(kind);
});

test.each([
  ['no answer', new NoResponse('no connection'), 'unavailable', 'unknown'],
  ['no leader', refusal(10008, 'temporarily unavailable'), 'unavailable', 'unknown'],
  ['no peers', refusal(10005, 'no suitable peers for placement'), 'unavailable', 'not-done'],
  ['a stream that is gone', refusal(10059, 'stream not found'), 'not_found', 'not-done'],
  ['a budget above the store', refusal(10047, 'insufficient storage resources available'), 'disk_full', 'not-done'],
  ['a full account', refusal(10002, 'resource limits exceeded for account'), 'disk_full', 'not-done'],
  ['too few streams', refusal(10027, 'maximum number of streams reached'), 'misconfigured', 'not-done'],
  ['an overlap', refusal(10065, 'subjects overlap with an existing stream'), 'misconfigured', 'not-done'],
  ['an unknown host', Object.assign(new Error('getaddrinfo'), { code: 'ENOTFOUND' }), 'unavailable', 'not-done'],
  ['an absent name server', Object.assign(new Error('getaddrinfo'), { code: 'EAI_AGAIN' }), 'unavailable', 'not-done'],
  ['a missing right', new NatsError('permissions', 'PERMISSIONS_VIOLATION'), 'misconfigured', 'not-done'],
  ['a wrong secret', new NatsError('denied', 'AUTHORIZATION_VIOLATION'), 'misconfigured', 'not-done'],
  ['too much at once', refusal(10167, 'too many requests', 429), 'unavailable', 'unknown'],
  ['anything else', refusal(10999, 'new'), 'internal', 'unknown'],
  ['a defect', new TypeError('x is not a function'), 'internal', 'unknown'],
])('BRK-6: outside of publishes %s becomes a fault', (_, thrown, code, outcome) => {
  expect(faultOf(thrown)).toMatchObject({ code, outcome });
});

test('a cluster with too few servers for the copies is told with the cure', () => {
  expect(faultOf(refusal(10005, 'no suitable peers for placement')).message).toMatch(
    /restart the missing one, or lower TIDEMARK_NATS_REPLICAS$/,
  );
});

test('BRK-6: no fault names the technology', () => {
  const thrown = [
    new NatsError('503', '503'),
    new NatsError('CONNECTION_CLOSED', 'CONNECTION_CLOSED'),
    refusal(1, 'x'),
  ];
  for (const one of thrown) expect(faultOf(one).message).not.toMatch(/nats|jetstream/i);
  expect(faultOf(new Fault('invalid', 'mine')).message).toBe('mine');
});
