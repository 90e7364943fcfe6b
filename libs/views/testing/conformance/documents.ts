import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import type { Fault } from '@tidemark/kernel';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import { type Condition, DELETION, type RefusedChanges, NO_REVISIONS } from '../../port.ts';
import {
  EPOCH,
  STREAM,
  type ViewsHarness,
  add,
  change,
  index,
  remove,
  show,
  through,
  valueOf,
  version,
} from './harness.ts';
import type { Document, Views } from '../../port.ts';

const ODD_IDS = [
  '',
  'a',
  '%',
  '%00',
  '%23',
  '%25',
  '#',
  '##',
  'a#b',
  '/',
  '..',
  ' a',
  'a ',
  "'",
  '"',
  '\\',
  'é',
  'e\u0301',
  '\uffff',
  '😀',
];

const deletion = (lamport: bigint, id = 'e1') =>
  change({ ...DELETION, id, value: 'true', version: version({ lamport, seq: lamport }) });

/** Deletion by a write, in any order with the other writes. */
export const deletionCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-8: a deleted document is neither read nor listed, also when an earlier write arrives later',
    kills: 'showsDeleted',
    async run({ open }) {
      const views = await open();
      await withDocuments(views, ['a', 'b', 'c']);
      await views.apply(STREAM, EPOCH, [deletion(5n, 'b')]);
      await views.apply(STREAM, EPOCH, [
        change({ id: 'b', field: 'late', version: version({ lamport: 4n, seq: 9n }) }),
      ]);
      equal(await views.document(STREAM, 'events', 'b'), null);
      deepEqual(ids((await views.documents(STREAM, 'events', null, 10)).documents), ['a', 'c']);
      equal((await views.documents(STREAM, 'events', null, 10)).deletedLamport, 5n);
      const deletions = await views.registers(STREAM, EPOCH, 'events', DELETION.field, ['a', 'b'], DELETION.member);
      deepEqual([deletions.has('a'), deletions.get('b')?.version.lamport], [false, 5n]);
      const first = await views.documents(STREAM, 'events', null, 1);
      deepEqual(ids((await views.documents(STREAM, 'events', first.next, 1)).documents), ['c']);
    },
  },
  {
    title: 'FLD-8: a write after the deletion makes the document again, without its earlier fields',
    kills: 'keepsFieldsOfDeleted',
    async run({ open }) {
      const views = await open();
      await show(views);
      const later = { id: 'e1', field: 'title', version: version({ lamport: 6n, seq: 2n }) };
      await views.apply(STREAM, EPOCH, [change({ version: version({ lamport: 4n }) }), add('tag')]);
      await views.apply(STREAM, EPOCH, [deletion(5n), change(later)]);
      deepEqual([...((await views.document(STREAM, 'events', 'e1'))?.fields.keys() ?? [])], ['title']);
      const { documents } = await views.documents(STREAM, 'events', null, 10);
      deepEqual([...(documents[0]?.fields.keys() ?? [])], ['title']);
    },
  },
];

const VALUES = [
  '"a"',
  '"b"',
  '"\\u0062"',
  '"B"',
  '"\uffff"',
  '"😀"',
  '1',
  '1.0',
  '10',
  '9',
  '-1',
  'true',
  'false',
  'null',
  '[1]',
  '{"a":1}',
  '9007199254740993',
];

async function withValues(views: Views): Promise<void> {
  await show(views);
  await index(views, 'status');
  const idOf = (at: number) => String(at).padStart(3, '0');
  const changes = VALUES.flatMap((value, at) => [
    change({ id: idOf(at), field: 'status', value }),
    change({ id: idOf(at), field: 'plain', value }),
    change({ id: idOf(at), field: 'half', value: String(at % 2) }),
  ]);
  await views.apply(STREAM, EPOCH, changes);
}

/** Conditions on documents. A store may have an index of the field `status` of events. */
export const conditionCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title:
      'FLD-8: documents are listed by the values of a field, each type in its own order, strings by their UTF-8 bytes',
    kills: 'ignoresLte',
    async run({ open }) {
      const views = await open();
      await withValues(views);
      for (const field of ['status', 'plain']) {
        const found = async (...where: readonly (readonly [Condition['test'], string])[]) => {
          const conditions = where.map(([test, value]) => ({ field, test, value }));
          const { documents } = await views.documents(STREAM, 'events', null, 100, undefined, conditions);
          return documents.map(({ id }) => VALUES[Number(id)]);
        };
        deepEqual(await found(['eq', '"b"']), ['"b"', '"\\u0062"']);
        deepEqual(await found(['eq', '1']), ['1', '1.0', '[1]']);
        deepEqual(await found(['eq', 'true']), ['true']);
        deepEqual(await found(['eq', 'null']), []);
        deepEqual(await found(['eq', '9007199254740992']), []);
        deepEqual(await found(['gte', '"b"']), ['"b"', '"\\u0062"', '"\uffff"', '"😀"']);
        deepEqual(await found(['gt', '"\uffff"']), ['"😀"']);
        deepEqual(await found(['gt', '1'], ['lte', '10']), ['10', '9']);
        deepEqual(await found(['lt', '1']), ['-1']);
      }
    },
  },
  {
    title: 'FLD-8: several conditions are met together, on pages that miss no document',
    kills: 'meetsAnyCondition',
    async run({ open }) {
      const views = await open();
      await show(views);
      await index(views, 'status', 'size');
      const idOf = (at: number) => String(at).padStart(4, '0');
      const all = Array.from({ length: 450 }, (_, at) => at);
      for (let from = 0; from < all.length; from += 50)
        await views.apply(
          STREAM,
          EPOCH,
          all
            .slice(from, from + 50)
            .flatMap((at) => [
              change({ id: idOf(at), field: 'status', value: at % 2 === 0 ? '"open"' : '"done"' }),
              change({ id: idOf(at), field: 'size', value: String(at % 3) }),
            ]),
        );
      const where = [
        { field: 'size', test: 'gte', value: '1' },
        { field: 'status', test: 'eq', value: '"open"' },
      ] as const;
      const listed: string[] = [];
      for (let after: string | null = null, pages = 0; pages === 0 || after !== null; pages++) {
        const page = await views.documents(STREAM, 'events', after, 7, undefined, where);
        listed.push(...ids(page.documents));
        after = page.next;
      }
      deepEqual(listed, all.filter((at) => at % 2 === 0 && at % 3 >= 1).map(idOf));
    },
  },
];

/** What readers get: unchanged texts and ids, pages in byte order. */
export const documentCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-8: the text of a value is returned unchanged',
    kills: 'rewritesValues',
    async run({ open }) {
      const views = await open();
      await show(views);
      const value = ' {"n":9007199254740993.10,\n"n2":1e400,"s":"\\u0041😀\\u0000"} ';
      await views.apply(STREAM, EPOCH, [change({ value })]);
      equal(await valueOf(views), value);
    },
  },
  {
    title: 'SEC-2: ids that are empty or hold %, #, quotes or characters above U+FFFF are separate documents',
    kills: 'escapesOneWay',
    async run({ open }) {
      const views = await open();
      await show(views);
      await views.apply(
        STREAM,
        EPOCH,
        ODD_IDS.map((id, place) => change({ id, field: id, value: String(place) })),
      );
      for (const [place, id] of ODD_IDS.entries()) {
        const document = await views.document(STREAM, 'events', id);
        deepEqual([document?.id, [...(document?.fields.keys() ?? [])]], [id, [id]]);
        equal(document?.fields.get(id)?.members.get('')?.value, String(place));
      }
    },
  },
  {
    title: 'SEC-2: different streams and kinds never share documents',
    kills: 'joinsKeys',
    async run({ open }) {
      const views = await open();
      const places = [
        ['a#b', 'c'],
        ['a', 'b#c'],
      ] as const;
      for (const [stream, kind] of places) {
        await show(views, stream);
        await views.apply(stream, EPOCH, [change({ kind, value: JSON.stringify(stream) })]);
      }
      for (const [stream, kind] of places) {
        equal(
          (await views.document(stream, kind, 'e1'))?.fields.get('body')?.members.get('')?.value,
          JSON.stringify(stream),
        );
        equal((await views.documents(stream, kind, null, 10)).documents.length, 1);
      }
    },
  },
  {
    title: 'FLD-8: an unknown document is null, and an unknown kind is an empty page',
    async run({ open }) {
      const views = await open();
      await show(views);
      equal(await views.document(STREAM, 'events', 'e1'), null);
      deepEqual(await views.documents(STREAM, 'events', null, 10), { documents: [], next: null });
    },
  },
  {
    title: 'FLD-8: documents are sorted by the UTF-8 bytes of their ids: U+1F600 after U+FFFF',
    kills: 'ordersByUtf16',
    async run({ open }) {
      const views = await open();
      await withDocuments(views, ['😀', '\uffff', 'b', 'B', 'a\uffff', 'a😀']);
      const page = await views.documents(STREAM, 'events', null, 10);
      deepEqual(ids(page.documents), ['B', 'a\uffff', 'a😀', 'b', '\uffff', '😀']);
    },
  },
  {
    title: 'FLD-8: a page starts above `after`, which need not be a stored id',
    kills: 'repeatsAfter',
    async run({ open }) {
      const views = await open();
      await withDocuments(views, ['a', 'b', 'c', 'd']);
      deepEqual(ids((await views.documents(STREAM, 'events', 'b', 10)).documents), ['c', 'd']);
      deepEqual(ids((await views.documents(STREAM, 'events', 'bb', 10)).documents), ['c', 'd']);
    },
  },
  {
    title: 'FLD-8: the first page starts at the empty id',
    kills: 'startsAboveTheEmptyId',
    async run({ open }) {
      const views = await open();
      await withDocuments(views, ['', 'a']);
      deepEqual(ids((await views.documents(STREAM, 'events', null, 10)).documents), ['', 'a']);
    },
  },
  {
    title: 'FLD-8: the page with the last document has no `next`, even if it is full',
    kills: 'promisesAnEmptyPage',
    async run({ open }) {
      const views = await open();
      await withDocuments(views, ['a', 'b', 'c', 'd']);
      equal((await views.documents(STREAM, 'events', null, 2)).next, 'b');
      equal((await views.documents(STREAM, 'events', 'b', 2)).next, null);
    },
  },
  {
    title: 'FLD-8: a page counts documents, not fields',
    kills: 'countsFields',
    async run({ open }) {
      const views = await open();
      await show(views);
      const fields = ['f1', 'f2', 'f3'].flatMap((field) => ['a', 'b', 'c'].map((id) => change({ id, field })));
      await views.apply(STREAM, EPOCH, fields);
      const page = await views.documents(STREAM, 'events', null, 2);
      deepEqual([...ids(page.documents), page.next], ['a', 'b', 'b']);
      for (const document of page.documents) deepEqual([...document.fields.keys()].sort(), ['f1', 'f2', 'f3']);
    },
  },
  {
    title: 'OPS-4: a page ends near bytesMax, holds at least one document, and the next page continues after it',
    kills: 'ignoresBytesMax',
    async run({ open }) {
      const views = await open();
      await show(views);
      const value = JSON.stringify('x'.repeat(100));
      await views.apply(
        STREAM,
        EPOCH,
        ['a', 'b', 'c', 'd', 'e', 'f'].map((id) => change({ id, value })),
      );
      const page = await views.documents(STREAM, 'events', null, 10, 250);
      ok(page.documents.length >= 1 && page.documents.length <= 3, `${page.documents.length} documents`);
      equal(page.next, page.documents.at(-1)?.id);
      const rest = await views.documents(STREAM, 'events', page.next, 10);
      deepEqual([...ids(page.documents), ...ids(rest.documents)], ['a', 'b', 'c', 'd', 'e', 'f']);
      equal((await views.documents(STREAM, 'events', null, 10, 1)).documents.length, 1);
    },
  },
];

async function withDocuments(views: Views, idsToWrite: readonly string[]): Promise<void> {
  await show(views);
  await views.apply(
    STREAM,
    EPOCH,
    idsToWrite.map((id) => change({ id })),
  );
}

function ids(documents: readonly Document[]): string[] {
  return documents.map((document) => document.id);
}

const LONE = 'a\ud800';
const NAMES_WITH_NUL = ['\0', 'a\0', 'a\0b'];

/** Texts that a store must hold exactly, or refuse with the name of the document. */
export const refusalCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title:
      'FLD-6: a lone surrogate in any text of a change is invalid, each such change is reported, and nothing of the call is stored',
    kills: 'takesLoneSurrogates',
    async run({ open }) {
      const views = await open();
      await show(views);
      const bad = [
        change({ kind: LONE }),
        change({ id: LONE }),
        change({ field: LONE }),
        change({ value: `"${LONE}"` }),
        add(LONE),
        remove(LONE),
      ];
      for (const invalid of bad) {
        await rejects(views.apply(STREAM, EPOCH, [change({ id: 'before' }), invalid]), names('invalid', invalid));
      }
      const good = change({ id: 'before' });
      const refusal = await views.apply(STREAM, EPOCH, [good, ...bad]).catch((thrown: RefusedChanges) => thrown);
      deepEqual([[...refusal!.refused.keys()], refusal!.left], [bad, [good]]);
      equal(await views.document(STREAM, 'events', 'before'), null);
      equal(await views.document(STREAM, 'events', LONE), null);
      equal(await views.document(STREAM, 'events', 'a\ufffd'), null);
      deepEqual(await views.documents(STREAM, LONE, null, 10), { documents: [], next: null });
    },
  },
  {
    title: 'SEC-2: names with NUL are separate documents, or are refused as invalid if the store cannot hold NUL',
    kills: 'endsIdsAtNul',
    async run({ open, nul = 'held' }) {
      const views = await open();
      await show(views);
      await views.apply(STREAM, EPOCH, [change({ id: 'a', value: '"a"' })]);
      for (const id of NAMES_WITH_NUL) {
        const one = change({ id, field: id, member: id, value: JSON.stringify(id) });
        if (nul === 'refused') await rejects(views.apply(STREAM, EPOCH, [one]), names('invalid', one));
        else await views.apply(STREAM, EPOCH, [one]);
      }
      for (const id of NAMES_WITH_NUL) {
        const document = await views.document(STREAM, 'events', id);
        const held = nul === 'held' ? JSON.stringify(id) : undefined;
        equal(document?.fields.get(id)?.members.get(id)?.value, held);
      }
      const all = (await views.documents(STREAM, 'events', null, 10)).documents.map(({ id }) => id);
      deepEqual(all, nul === 'held' ? ['\0', 'a', 'a\0', 'a\0b'] : ['a']);
      const above = (await views.documents(STREAM, 'events', 'a\0', 10)).documents.map(({ id }) => id);
      deepEqual(above, nul === 'held' ? ['a\0b'] : []);
      deepEqual(await views.documents(STREAM, 'events\0', null, 10), { documents: [], next: null });
    },
  },
  {
    title: 'SEC-2: a stream with NUL has its own mark, or is refused as invalid if the store cannot hold NUL',
    async run({ open, nul = 'held' }) {
      const views = await open();
      const save = () => views.saveMark('a\0', EPOCH, through(1n), 0, NO_REVISIONS);
      if (nul === 'refused') await rejects(save(), { code: 'invalid' });
      else equal(await save(), 'saved');
      equal(await views.mark('a'), null);
      equal((await views.mark('a\0'))?.version, nul === 'held' ? 1 : undefined);
      await rejects(views.saveMark(LONE, EPOCH, through(1n), 0, NO_REVISIONS), { code: 'invalid' });
      equal(await views.mark(LONE), null);
    },
  },
  {
    title: 'SEC-2: a stream with a long name has its own mark, or is refused as invalid',
    async run({ open }) {
      const views = await open();
      const [one, other] = ['a', 'b'].map((end) => 's'.repeat(4095) + end) as [string, string];
      const saved = await views
        .saveMark(one, EPOCH, through(1n), 0, NO_REVISIONS)
        .catch((thrown: Fault) => thrown.code);
      equal(saved === 'saved' || saved === 'invalid', true, saved);
      equal((await views.mark(one)) === null, saved === 'invalid');
      equal(await views.mark(other), null);
    },
  },
  {
    title: 'SEC-2: the stream with an empty name has its own mark and rows, or is refused as invalid',
    async run({ open, emptyStream = 'held' }) {
      const views = await open();
      await show(views, 'other');
      if (emptyStream === 'refused') {
        await rejects(views.saveMark('', EPOCH, through(1n), 0, NO_REVISIONS), { code: 'invalid' });
        await rejects(views.apply('', EPOCH, [change({})]), { code: 'invalid' });
      } else {
        await show(views, '');
        await views.apply('', EPOCH, [change({})]);
      }
      equal((await views.mark('')) === null, emptyStream === 'refused');
      equal((await views.document('', 'events', 'e1')) === null, emptyStream === 'refused');
      equal(await views.document('other', 'events', 'e1'), null);
    },
  },
];

function names(code: string, { kind, id, field }: { kind: string; id: string; field: string }) {
  return (thrown: Fault) => {
    equal(thrown.code, code);
    for (const name of [kind, id, field]) equal(thrown.message.includes(JSON.stringify(name)), true, thrown.message);
    return true;
  };
}
