import { Fault, asFault, assert, unreachable } from './fault.ts';

test('OPS-6: a fault has the outcome of the work; the default is unknown only for an unknown outcome and a bug', () => {
  expect(new Fault('unavailable', 'busy').outcome).toBe('not-done');
  expect(new Fault('unknown_outcome', 'no answer').outcome).toBe('unknown');
  expect(new Fault('internal', 'defect').outcome).toBe('unknown');
  expect(new Fault('unavailable', 'half', { outcome: 'partly', retryAfterMs: 5 })).toMatchObject({
    outcome: 'partly',
    retryAfterMs: 5,
  });
});

test('anything thrown becomes a fault that keeps its cause', () => {
  const fault = new Fault('invalid', 'x');
  expect(asFault(fault)).toBe(fault);
  const error = new Error('boom');
  expect(asFault(error)).toMatchObject({ code: 'internal', message: 'boom', cause: error });
  expect(asFault('text')).toMatchObject({ code: 'internal', message: 'text' });
});

test('assert and unreachable throw with their message', () => {
  expect(() => assert(true, 'order')).not.toThrow();
  expect(() => assert(false, 'order')).toThrow('assertion failed: order');
  expect(() => unreachable('x' as never)).toThrow('unreachable: x');
});
