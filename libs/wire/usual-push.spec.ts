import { PUSH_BODY_BYTES_MAX, PUSH_OPS_MAX } from '@tidemark/kernel';
import { decodePush } from './op-decode.ts';
import { encodePush } from './op-encode.ts';
import { I64_MAX, type Op } from './op.ts';
import { bytesOf } from './testing/values.ts';
import { usualPush } from './usual-push.ts';

const OP: Op = {
  ...{ envelopeVersion: 1, opId: 'i', lamport: -1n, site: I64_MAX, domain: 'task', targetKind: 'k', targetId: 'é' },
  ...{ field: 'f', opType: 'set', value: '"\\\n', author: 'a', wallClock: 'w', extra: '{}' },
};
const OPS = [OP, { ...OP, domain: '', value: null }];

test('RLY-1: reads what encodePush writes, up to the most ops of a push', () => {
  expect(usualPush(encodePush(OPS))).toEqual(OPS);
  expect(usualPush(encodePush(Array(PUSH_OPS_MAX).fill(OP)))).toHaveLength(PUSH_OPS_MAX);
  expect(usualPush(encodePush(Array(PUSH_OPS_MAX + 1).fill(OP)))).toBeNull();
});

test('RLY-1: whatever it takes of a changed or cut push, the scanner reads the same', () => {
  const text = encodePush(OPS);
  for (let at = 0; at <= text.length; at++)
    for (const put of ['', ...'"\\,]}09-.u \n\0'])
      for (const rest of ['', text.slice(at), text.slice(at + 1)]) {
        const changed = text.slice(0, at) + put + rest;
        const ops = usualPush(changed);
        // The blank leaves the push to the scanner.
        if (ops !== null) expect(ops).toEqual(decodePush(bytesOf(` ${changed}`)));
      }
});

test.each(['v', '€', '"'])('RLY-1: a value of %s that fills a push is read', (letter) => {
  const value = letter.repeat(PUSH_BODY_BYTES_MAX / 3 - 100);
  expect(decodePush(bytesOf(encodePush([{ ...OP, value }])))[0]?.value === value).toBe(true);
});
