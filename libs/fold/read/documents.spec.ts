import { type DocumentField, type FieldShape, type Member, NO_REVISIONS } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import * as fc from 'fast-check';
import { findDocuments, findDocument, readWatermark, renderField } from './documents.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { Reducers } from '../reducers/reducer.ts';
import { anEvent } from '../testing/rig.ts';
import { emptyWatermark } from '../watermark/watermark.ts';

const STREAM = '0.events';

async function viewsOf(...ops: ReturnType<typeof anEvent>[]): Promise<MemoryViews> {
  const views = new MemoryViews();
  const reducers = new Reducers([eventReducer]);
  for (const [at, op] of ops.entries()) {
    const reduced = reducers.reduce({ seq: BigInt(at + 1), op });
    if (reduced.kind === 'folded') await views.apply(STREAM, 1, reduced.changes);
  }
  await views.saveMark(STREAM, 1, { ...emptyWatermark(), foldedThrough: BigInt(ops.length) }, 0, NO_REVISIONS);
  return views;
}

describe('reading a document', () => {
  it('FLD-8: returns the value as it was written, its version and the mark, with exact integers', async () => {
    const views = await viewsOf(
      anEvent('e1', 2n ** 62n, { site: -(2n ** 63n), value: '{ "n": 9007199254740993.10 }' }),
    );
    expect((await findDocument(views, STREAM, 'events', 'e1'))?.text).toBe(
      '{"stream":"0.events","kind":"events","id":"e1","fields":{"body":{ "n": 9007199254740993.10 }},' +
        '"versions":{"body":{"lamport":4611686018427387904,"site":-9223372036854775808,"seq":1}},"folded_through":1}',
    );
  });

  it('FLD-8: returns null for an unknown document and an unknown stream', async () => {
    const views = await viewsOf();
    expect(await findDocument(views, STREAM, 'events', 'e1')).toBeNull();
    expect(await findDocument(views, 'unknown', 'events', 'e1')).toBeNull();
  });

  it('FLD-1: promises no more than its rows hold, even if a fold runs between the two reads', async () => {
    class MovingViews extends MemoryViews {
      override async document(stream: string, kind: string, id: string) {
        const document = await super.document(stream, kind, id);
        await this.saveMark(stream, 1, { ...emptyWatermark(), foldedThrough: 9n }, 1, NO_REVISIONS);
        return document;
      }
    }
    const views = new MovingViews();
    await views.apply(STREAM, 1, [
      {
        effect: 'register',
        kind: 'events',
        id: 'e1',
        field: 'body',
        shape: 'register',
        member: '',
        value: '1',
        rule: 'higher',
        version: { rank: 0n, lamport: 1n, site: 0n, seq: 1n },
      },
    ]);
    await views.saveMark(STREAM, 1, { ...emptyWatermark(), foldedThrough: 1n }, 0, NO_REVISIONS);
    expect(JSON.parse((await findDocument(views, STREAM, 'events', 'e1'))!.text).folded_through).toBe(1);
  });
});

describe('listing documents', () => {
  it('FLD-8: returns pages by `next`, which is null on the last page', async () => {
    const views = await viewsOf(anEvent('a', 1), anEvent('b', 2), anEvent('c', 3));
    const first = JSON.parse((await findDocuments(views, STREAM, 'events', null, 2, [])).text);
    expect(first).toEqual({
      documents: [
        {
          stream: STREAM,
          kind: 'events',
          id: 'a',
          fields: { body: { v: 1 } },
          versions: { body: { lamport: 1, site: 0, seq: 1 } },
        },
        {
          stream: STREAM,
          kind: 'events',
          id: 'b',
          fields: { body: { v: 2 } },
          versions: { body: { lamport: 2, site: 0, seq: 2 } },
        },
      ],
      next: 'b',
      folded_through: 3,
    });
    const last = JSON.parse((await findDocuments(views, STREAM, 'events', 'b', 2, [])).text);
    expect([last.documents.length, last.documents[0].id, last.next]).toEqual([1, 'c', null]);
  });

  it('FLD-8: returns an empty page for an unknown stream or kind', async () => {
    const views = await viewsOf();
    expect((await findDocuments(views, 'unknown', 'events', null, 2, [])).text).toBe(
      '{"documents":[],"next":null,"folded_through":0}',
    );
    expect((await findDocuments(views, STREAM, 'unknown', null, 2, [])).text).toBe(
      '{"documents":[],"next":null,"folded_through":0}',
    );
  });
});

describe('every answer', () => {
  const text = fc.oneof(
    fc.string({ unit: 'binary' }),
    fc.constantFrom('', '"', '\\', '\0', '\u2028', '😀', '__proto__', '</script>'),
  );
  const value = fc.oneof(
    fc.json(),
    text,
    fc.constantFrom('', ' ', '1e400', '-0', '\ufeff1', '{"a":1,"a":2}', '"\\ud800"', '1 '),
  );

  it('FLD-8: is JSON with the value inside, whatever the ids and the value of an op are', async () => {
    await fc.assert(
      fc.property(text, text, value, async (kind, id, written) => {
        const views = await viewsOf(anEvent(id, 1, { targetKind: kind, value: written }));
        const one = (await findDocument(views, STREAM, kind, id))?.text ?? null;
        const { documents } = JSON.parse((await findDocuments(views, STREAM, kind, null, 5, [])).text);
        expect(documents).toHaveLength(one === null ? 0 : 1);
        if (one === null) return;
        const { folded_through: _, ...document } = JSON.parse(one);
        expect(document).toMatchObject({ stream: STREAM, kind, id });
        expect(document.fields.body).toEqual(JSON.parse(written));
        expect(documents).toEqual([document]);
      }),
      { numRuns: 300 },
    );
  });
});

type Entry = readonly [tag: string, value: string, lamport: bigint, site: bigint];

function field(shape: FieldShape, ...entries: readonly Entry[]): DocumentField {
  const members = entries.map(([tag, value, lamport, site]): [string, Member] => {
    return [tag, { value, version: { rank: 0n, lamport, site, seq: lamport + 100n } }];
  });
  return { shape, members: new Map(members) };
}

const valueOf = (...of: Parameters<typeof field>) => renderField(field(...of)).value;

describe('a field is shown', () => {
  it('FLD-8: as the text of its register, to the byte', () => {
    expect(valueOf('register', ['', ' {"n":1.0}', 1n, 1n])).toBe(' {"n":1.0}');
  });

  it('FLD-8: as a set of elements, each once, by their UTF-8 bytes', () => {
    const elements = ['"😀"', '"\uffee"', '"b"', '"b"', '10', '9'];
    expect(valueOf('set', ...elements.map((value, at): Entry => [`t${at}`, value, BigInt(9 - at), 0n]))).toBe(
      '["b","\uffee","😀",10,9]',
    );
  });

  it('FLD-8: as a list by lamport, then site, then the bytes of the tag', () => {
    const entries: Entry[] = [
      ['😀', '5', 2n, 1n],
      ['\uffee', '4', 2n, 1n],
      ['a', '3', 2n, -1n],
      ['b', '2', -(2n ** 63n), 9n],
      ['c', '6', 2n ** 62n, 0n],
    ];
    expect(valueOf('list', ...entries)).toBe('[2,3,4,5,6]');
  });

  it('FLD-8: as the latest member by lamport, then site, then the bytes of the tag', () => {
    expect(valueOf('latest', ['a', '1', 2n, 1n], ['b', '2', 1n, 9n])).toBe('1');
    expect(valueOf('latest', ['a', '1', 2n, 1n], ['b', '2', 2n, 2n])).toBe('2');
    expect(valueOf('latest', ['\uffee', '1', 2n, 1n], ['😀', '2', 2n, 1n])).toBe('2');
  });

  it('FLD-8: as the exact sum of its counts, also beyond 64 bits', () => {
    expect(valueOf('counter', ['1', '9007199254740993', 1n, 1n], ['-2', '-3', 1n, -2n])).toBe('9007199254740990');
    const most: Entry[] = ['1', '2', '3'].map((site) => [site, '9223372036854775807', 1n, 1n]);
    expect(valueOf('counter', ...most)).toBe('27670116110564327421');
  });

  it('FLD-8: as a sum even if the field was merged differently before', () => {
    expect(valueOf('counter', ['', '"red"', 1n, 1n], ['1', '2', 2n, 1n])).toBe('2');
  });

  it('FLD-8: with the version of its newest present member', () => {
    const two = field('set', ['a', '1', 5n, 1n], ['b', '2', 4n, 7n]);
    expect(renderField(two).version).toEqual({ rank: 0n, lamport: 5n, site: 1n, seq: 105n });
  });

  it('FLD-8: the same for any order in which a store returns its members', async () => {
    const entry = fc.tuple(
      fc.string({ unit: 'binary', maxLength: 2 }),
      fc.constantFrom('1', '2', '-3'),
      fc.constantFrom(-1n, 0n, 1n),
      fc.constantFrom(0n, 1n),
    );
    const entries = fc.uniqueArray(entry, { minLength: 1, selector: ([tag]) => tag });
    const twice = entries.chain((all) =>
      fc.tuple(fc.constant(all), fc.shuffledSubarray(all, { minLength: all.length })),
    );
    const shape = fc.constantFrom<FieldShape>('set', 'list', 'latest', 'counter');
    await fc.assert(
      fc.property(shape, twice, (of, [one, other]) => {
        expect(renderField(field(of, ...one))).toEqual(renderField(field(of, ...other)));
      }),
    );
  });
});

describe('the watermark', () => {
  it('FLD-8: is complete, with seqs that a double cannot hold', async () => {
    const views = new MemoryViews();
    const top = 2n ** 63n - 1n;
    const watermark = {
      foldedThrough: 3n,
      ahead: [
        { from: 5n, to: 6n },
        { from: top, to: top },
      ],
      holes: [
        { from: 4n, to: 4n, firstSeenMs: 1_790_000_000_123 },
        { from: 7n, to: top - 1n, firstSeenMs: 5 },
      ],
      skipped: [{ from: 1n, to: 1n }],
      floor: 2n,
    };
    await views.saveMark(STREAM, 1, watermark, 0, { reducers: new Map([['event', 0]]), totals: null });
    expect(await watermarkText(views, STREAM)).toBe(
      '{"stream":"0.events","epoch":1,"folded_through":3,"ahead":[[5,6],[9223372036854775807,9223372036854775807]],' +
        '"holes":[{"from":4,"to":4,"first_seen_ms":1790000000123},{"from":7,"to":9223372036854775806,"first_seen_ms":5}],' +
        '"skipped":[[1,1]],"floor":2,"revisions":{"event":0},"build":null}',
    );
  });

  it('FLD-7: includes the build next to the shown epoch', async () => {
    const views = new MemoryViews();
    await views.saveMark(STREAM, 1, { ...emptyWatermark(), foldedThrough: 9n }, 0, {
      reducers: new Map([['event', 0]]),
      totals: null,
    });
    await views.startBuild(STREAM, { reducers: new Map([['event', 1]]), totals: null });
    expect(JSON.parse(await watermarkText(views, STREAM))).toMatchObject({
      epoch: 1,
      folded_through: 9,
      revisions: { event: 0 },
      build: { epoch: 2, folded_through: 0 },
    });
  });

  it('of a stream without a mark reads as nothing folded', async () => {
    expect(await watermarkText(new MemoryViews(), STREAM)).toBe(
      '{"stream":"0.events","epoch":1,"folded_through":0,"ahead":[],"holes":[],"skipped":[],"floor":0,"revisions":{},"build":null}',
    );
  });
});

async function watermarkText(views: MemoryViews, stream: string) {
  const text = JSON.stringify(await readWatermark(views, stream), (_, value) =>
    typeof value === 'bigint' ? `${value}n` : value,
  );
  return text.replaceAll(/"(\d+)n"/g, '$1');
}
