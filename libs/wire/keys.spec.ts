import { createHash } from 'node:crypto';
import * as fc from 'fast-check';
import { anyText, refusal } from './testing/values.ts';
import {
  claimSeq,
  escapeToken,
  fnv1a32,
  fnv1a64,
  idempotencyKey,
  occurrenceKey,
  opIdOf,
  parseStreamName,
  prefixCandidates,
  queueKey,
  storedKey,
  streamName,
  unescapeToken,
} from './keys.ts';

const LONE = 'a\ud800';

describe('tokens', () => {
  test('SEC-2: letters, digits, _ and - stay; every other UTF-8 byte is escaped', () => {
    expect(escapeToken('Az09_-')).toBe('Az09_-');
    expect(escapeToken("a/b.c#%~!*'()\u0000é😀")).toBe('a%2Fb%2Ec%23%25%7E%21%2A%27%28%29%00%C3%A9%F0%9F%98%80');
    expect(escapeToken('')).toBe('');
  });

  test('SEC-2: any text can be restored from its token, which is plain ASCII', async () => {
    await fc.assert(
      fc.property(anyText, (text) => {
        expect(escapeToken(text)).toMatch(/^[A-Za-z0-9_%-]*$/);
        expect(unescapeToken(escapeToken(text))).toBe(text);
      }),
    );
  });

  test('SEC-2: tokens of older writers are read, and what is no token is null', () => {
    expect(unescapeToken('evt%2D123')).toBe('evt-123');
    expect(unescapeToken('%c3%a9')).toBe('é');
    for (const token of ['%', '%2', '%zz', '%C3', '%FF', '%ED%A0%80', '%C0%80', 'a.b', 'a/b', 'é', 'a b']) {
      expect([token, unescapeToken(token)]).toEqual([token, null]);
    }
  });

  test('SEC-2: a lone surrogate is refused, so that no two ids share a key', () => {
    const reason = 'invalid: the text contains a lone surrogate, which has no UTF-8 form';
    for (const key of [
      escapeToken,
      (text: string) => storedKey('t', 'x', text),
      (text: string) => storedKey('t', 'x', text.repeat(2000)),
    ]) {
      expect(refusal(() => key(LONE))).toBe(reason);
    }
  });
});

describe('dedupe keys', () => {
  test.each([
    ['acme', 'clicks', 'evt-123', 'acme/clicks/evt-123', 'e3864f7ecc97d663946ecb747b9a8ffc'],
    ['0', 'clicks', 'e1', '0/clicks/e1', '5818e1b1957c8c770ae201937efadac7'],
    ['acme-co', 'db.t', 'a/b', 'acme-co/db%2Et/a%2Fb', '249770b390e265f667e9628460965f8d'],
    ['0', 't', '#%café', '0/t/%23%25caf%C3%A9', '597b569cb5ed72be8109f6c01d9ce947'],
    ['acme', 't', 'x'.repeat(1024), `acme/t/${'x'.repeat(1024)}`, '2018bcfa01aa9f4c605ec5761792a827'],
  ])('DDP-1: the key of %s, %s, %#', (tenant, table, id, key, short) => {
    expect(storedKey(tenant, table, id)).toBe(key);
    expect(idempotencyKey(tenant, table, id)).toBe(short);
  });

  test.each([
    ['x'.repeat(1025), 'acme/t/#c6d8e9905300876046729949cc95c238', 'f385a572c29101c82c73d9025c90658c'],
    ['é'.repeat(171), 'acme/t/#7465d647e02de38aeb3b6aecf24fbdf3', '0e1914af3662734c6a1134f1206e9a22'],
  ])('DDP-1: an id that is longer than 1024 when escaped is kept by its hash (%#)', (id, start, short) => {
    const key = storedKey('acme', 't', id);
    expect(key.slice(0, start.length)).toBe(start);
    expect(key).toBe(`acme/t/#${createHash('sha256').update(id).digest('hex')}`);
    expect(idempotencyKey('acme', 't', id)).toBe(short);
  });

  test('DDP-1: different tenant, table and id give different keys', async () => {
    const part = fc.oneof(
      anyText,
      fc.string({ unit: fc.constantFrom('/', '#', '%', '2', 'F', '.', 'a'), maxLength: 4 }),
    );
    const triple = fc.tuple(part, part, part);
    await fc.assert(
      fc.property(triple, triple, (a, b) => {
        const same = a.every((text, i) => text === b[i]);
        expect(storedKey(...a) === storedKey(...b)).toBe(same);
        expect(idempotencyKey(...a) === idempotencyKey(...b)).toBe(same);
      }),
    );
  });

  test('DDP-8: events of one id have keys of their own, and its only one has the key of the id', () => {
    const key = idempotencyKey('0', 'clicks', 'e1');
    expect(occurrenceKey(key, 0)).toBe(key);
    expect(occurrenceKey(key, 1_790_000_400_000)).toBe('fa50c38eabcaf425ffb1550abb86cd9f');
    expect(occurrenceKey(key, 1_790_001_000_000)).not.toBe(occurrenceKey(key, 1_790_000_400_000));
  });

  test('RLY-19: the queue recognises an event by its op id, and after an erasure by a new key for the same op', () => {
    const opId = idempotencyKey('0', 'clicks', 'e1');
    expect([queueKey(opId, 0n), queueKey(opId, 12n)]).toEqual([opId, `${opId}@12`]);
    expect([opId, `${opId}@12`].map(opIdOf)).toEqual([opId, opId]);
    // Of somebody else's events.
    for (const key of ['user@12', `${opId}@`, `${opId}@1@2`, `x${opId}@1`]) expect(opIdOf(key)).toBe(key);
  });

  test('DDP-1: over every short text of awkward characters no two keys meet', () => {
    const texts = ['', ...'/#%.-a\u0000é'];
    const ids = texts.flatMap((a) => texts.map((b) => a + b));
    const unique = new Set(ids);
    const keys = new Set([...unique].flatMap((table) => [...unique].map((id) => storedKey('t', table, id))));
    expect(keys.size).toBe(unique.size ** 2);
    for (const key of keys) expect(key).toMatch(/^t\/[A-Za-z0-9_%-]*\/[A-Za-z0-9_%-]*$/);
  });
});

test('DDP-1: the op id of the event in docs/concepts.md and in what npm start prints', () => {
  expect(idempotencyKey('0', 'events', 'hello-1')).toBe('d74ea5078f119ad07eac64c0e60819e2');
});

describe('stream names', () => {
  test('SEC-2: any tenant and table come back from the stream', async () => {
    expect(streamName('acme', 'db.t')).toBe('acme.db%2Et');
    await fc.assert(
      fc.property(anyText, anyText, (tenant, table) => {
        expect(parseStreamName(streamName(tenant, table))).toEqual({ tenant, table });
      }),
    );
  });

  test.each(['', 'acme', 'a.b.c', 'a.b.', 'a.%2D', 'a.%c3%a9', 'a./', 'a.%', 'nxsflow/x.y'])(
    'SEC-2: %j is the stream of no table',
    (stream) => {
      expect(parseStreamName(stream)).toBeNull();
    },
  );
});

describe('claimSeq', () => {
  test.each([
    ['o1', -1272668462371106663n],
    ['', -8203414616412130827n],
    ['o2', -5271565380441378486n],
    ['victim', -1003930728870800634n],
    ['legacy', -7084150368652574660n],
    ['ab12.0001@1', -1493299502371462823n],
    ['λ', -3880607707719667475n],
  ])('RLY-5: the claim of %j', (opId, seq) => {
    expect(claimSeq(opId)).toBe(seq);
  });

  test('RLY-5: a claim is always below the counter at 0 and fits into 64 bits', async () => {
    await fc.assert(
      fc.property(anyText, (opId) => {
        const seq = claimSeq(opId);
        expect(seq < 0n && seq >= -(2n ** 63n)).toBe(true);
      }),
    );
    expect(refusal(() => claimSeq(LONE))).toBe('invalid: the text contains a lone surrogate, which has no UTF-8 form');
  });
});

const NO_UTF8 = 'invalid: the text contains a lone surrogate, which has no UTF-8 form';

describe('prefixCandidates', () => {
  test.each([
    ['uuid-A', '4e8r njq3 6q6f qvnt'],
    ['uuid-B', 'd7rm w299 fgpb yb70'],
    ['uuid-C', 'amxn vrc1 8bzy sfea'],
    ['', 'nz4w 4vng q83k 64m7'],
    ['λ🔑', 'gcya 1hdp jnw1 3tbd'],
  ])('RLY-15: the first candidates of %j', (uuid, candidates) => {
    expect([0, 1, 2, 3].map((n) => prefixCandidates(uuid)(n)).join(' ')).toBe(candidates);
  });

  test('RLY-15, OPS-4: many candidates of a uuid, which may be as long as a body, take one pass over it', () => {
    const encode = jest.spyOn(Buffer, 'from');
    const candidate = prefixCandidates('λ🔑');
    expect([0, 1, 2, 3].map(candidate).join(' ')).toBe('gcya 1hdp jnw1 3tbd');
    expect(encode).toHaveBeenCalledTimes(1);
    encode.mockRestore();
  });

  test('RLY-15: a uuid without a UTF-8 form is refused', () => {
    expect(refusal(() => prefixCandidates(LONE)(0))).toBe(NO_UTF8);
  });
});

describe('fnv1a', () => {
  test.each([
    ['0', 890022063],
    ['acme', 1174237615],
    ['globex', 168391822],
    ['initech', 2025973345],
    ['', 0x811c9dc5],
  ])('DDP-1: 32 bits of %j', (text, hash) => {
    expect(fnv1a32(text)).toBe(hash);
    expect(fnv1a32(new TextEncoder().encode(text))).toBe(hash);
  });

  test('RLY-15: 64 bits equal the definition in exact arithmetic', async () => {
    expect(fnv1a64('')).toBe(0xcbf29ce484222325n);
    expect(fnv1a64('a')).toBe(0xaf63dc4c8601ec8cn);
    expect(fnv1a64('foobar')).toBe(0x85944171f73967e8n);
    await fc.assert(fc.property(fc.uint8Array(), (bytes) => expect(fnv1a64(bytes)).toBe(exactFnv1a64(bytes))));
  });
});

function exactFnv1a64(bytes: Uint8Array): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}
