import { deepEqual, equal } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import {
  EPOCH,
  STREAM,
  type ViewsHarness,
  add,
  change,
  inSteps,
  memberOf,
  permutations,
  remove,
  show,
  valueOf,
  version,
  winsInEveryOrder,
} from './harness.ts';
import type { FieldShape, Views } from '../../port.ts';

const LAMPORT_MAX = 2n ** 62n;
const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;

/** Which write of a register stays, in any order and with repeats. */
export const registerCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-1: the highest rank wins, before any lamport, in every order of arrival',
    kills: 'ignoresRank',
    async run({ open }) {
      const versions = [version({ rank: 0n, lamport: 3n }), version({ rank: 2n, lamport: 1n }), version({ rank: 1n })];
      await winsInEveryOrder(await open(), 'higher', versions, 1);
    },
  },
  {
    title: 'FLD-1: of equal ranks the highest lamport wins, before any site, in every order of arrival',
    kills: 'siteBeforeLamport',
    async run({ open }) {
      const versions = [
        version({ lamport: 1n, site: 3n }),
        version({ lamport: 2n }),
        version({ lamport: 3n, site: 1n }),
      ];
      await winsInEveryOrder(await open(), 'higher', versions, 2);
    },
  },
  {
    title: 'FLD-1: of equal lamports the highest site wins, negative ones below, in every order of arrival',
    kills: 'ignoresSite',
    async run({ open }) {
      const versions = [
        version({ site: 3n, seq: 3n }),
        version({ site: -10n, seq: 1n }),
        version({ site: -2n, seq: 2n }),
      ];
      await winsInEveryOrder(await open(), 'higher', versions, 0);
    },
  },
  {
    title: 'FLD-1: of equal versions the one with the lower seq stays, in every order of arrival',
    kills: 'laterSeqWinsTies',
    async run({ open }) {
      const versions = [3n, 1n, 2n, 4n].map((seq) => version({ seq }));
      await winsInEveryOrder(await open(), 'higher', versions, 1);
    },
  },
  {
    title: 'FLD-1: under the rule `lower` the first writer wins by rank, lamport and site, in every order of arrival',
    kills: 'takesLowerForHigher',
    async run({ open }) {
      const versions = [
        version({ rank: 1n, lamport: 1n, site: 1n, seq: 1n }),
        version({ rank: 0n, lamport: 2n, site: 1n, seq: 2n }),
        version({ rank: 0n, lamport: 1n, site: 2n, seq: 3n }),
        version({ rank: 0n, lamport: 1n, site: 1n, seq: 4n }),
      ];
      await winsInEveryOrder(await open(), 'lower', versions, 3);
    },
  },
  {
    title:
      'FLD-1: of equal versions the one with the lower seq stays under the rule `lower` too, in every order of arrival',
    kills: 'laterSeqWinsFirst',
    async run({ open }) {
      const versions = [3n, 1n, 2n].map((seq) => version({ seq }));
      await winsInEveryOrder(await open(), 'lower', versions, 1);
    },
  },
  {
    title: 'FLD-1: versions are numbers, not texts: lamport 10 beats lamport 9',
    kills: 'comparesDigits',
    async run({ open }) {
      const versions = [9n, 10n].map((lamport) => version({ lamport }));
      await winsInEveryOrder(await open(), 'higher', versions, 1);
    },
  },
  {
    title: 'FLD-1: a negative lamport is below every other, down to -2^63',
    kills: 'comparesMagnitudes',
    async run({ open }) {
      const versions = [INT64_MIN, -5n, 3n, 0n].map((lamport) => version({ lamport }));
      await winsInEveryOrder(await open(), 'higher', versions, 2);
    },
  },
  {
    title:
      'FLD-1: lamports of 2^62 that differ by one are distinguished, and the ends of the 64-bit range are stored exactly',
    kills: 'roundsToDoubles',
    async run({ open }) {
      const views = await open();
      const versions = [-1n, 0n, -2n].map((offset) => version({ lamport: LAMPORT_MAX + offset }));
      await winsInEveryOrder(views, 'higher', versions, 1);
      const ends = version({ rank: INT64_MIN, lamport: INT64_MAX, site: INT64_MIN, seq: INT64_MAX });
      await views.apply(STREAM, EPOCH, [change({ id: 'ends', version: ends })]);
      deepEqual((await memberOf(views, 'ends'))?.version, ends);
    },
  },
  {
    title: 'FLD-1: several writes of one field in one call have the same result as in several calls',
    kills: 'lastOfACallWins',
    async run({ open }) {
      const views = await open();
      await show(views);
      const writes = [2n, 3n, 1n].map((lamport) => change({ value: String(lamport), version: version({ lamport }) }));
      await views.apply(STREAM, EPOCH, writes);
      equal(await valueOf(views), '3');
    },
  },
  {
    title: 'FLD-1: every field of a document is a separate register',
    kills: 'oneVersionPerDocument',
    async run({ open }) {
      const views = await open();
      await show(views);
      const newer = change({ field: 'a', value: '1', version: version({ lamport: 2n }) });
      await views.apply(STREAM, EPOCH, [newer, change({ field: 'b', value: '2' })]);
      const fields = (await views.document(STREAM, 'events', 'e1'))?.fields;
      deepEqual([...(fields ?? [])].map(([name, { members }]) => [name, members.get('')?.value]).sort(), [
        ['a', '1'],
        ['b', '2'],
      ]);
    },
  },
];

/** Fields with many members: adds and removes in any order. */
export const memberCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-1: every member of a field is a separate cell',
    kills: 'oneVersionPerField',
    async run({ open }) {
      const views = await open();
      await show(views);
      const newer = add('b', { version: version({ lamport: 5n }) });
      await views.apply(STREAM, EPOCH, [add('a', { version: version({ lamport: 9n }) }), newer, add('c')]);
      deepEqual(await members(views), ['a', 'b', 'c']);
    },
  },
  {
    title: 'FLD-1: a removed member is gone',
    kills: 'ignoresRemoves',
    alsoFails: ['removesTheField'],
    async run({ open }) {
      const views = await open();
      await show(views);
      await views.apply(STREAM, EPOCH, [add('a'), add('b')]);
      await views.apply(STREAM, EPOCH, [remove('a')]);
      deepEqual(await members(views), ['b']);
    },
  },
  {
    title: 'FLD-1: a remove that arrives before its add is remembered',
    kills: 'forgetsEarlyRemoves',
    alsoFails: ['ignoresRemoves'],
    async run({ open }) {
      const views = await open();
      await show(views);
      await views.apply(STREAM, EPOCH, [remove('a')]);
      await views.apply(STREAM, EPOCH, [add('a'), add('b')]);
      deepEqual(await members(views), ['b']);
    },
  },
  {
    title: 'FLD-1: an add that is repeated after its remove does not come back, whatever its version',
    kills: 'revivesRemoved',
    alsoFails: ['ignoresRemoves', 'removesTheField'],
    async run({ open }) {
      const views = await open();
      await show(views);
      await views.apply(STREAM, EPOCH, [add('b'), add('a'), remove('a'), add('a')]);
      const higher = add('a', { rule: 'higher', version: version({ lamport: 99n }) });
      const lower = add('a', { version: version({ lamport: -99n }) });
      await views.apply(STREAM, EPOCH, [higher, lower]);
      deepEqual(await members(views), ['b']);
    },
  },
  {
    title: 'FLD-1: adds and removes in any order, each twice, leave the same members',
    alsoFails: ['ignoresRemoves', 'forgetsEarlyRemoves', 'removesTheField'],
    async run({ open }) {
      const views = await open();
      await show(views);
      const effects = [
        add('a'),
        remove('a', { seq: 9n }),
        remove('a', { seq: 8n }),
        add('b', { value: '1', version: version({ lamport: 1n }) }),
      ];
      const orders = permutations(effects);
      for (const _ of ['once', 'again']) {
        await inSteps(views, orders, (effect) => effect);
        const { documents } = await views.documents(STREAM, 'events', null, 1000);
        equal(documents.length, orders.length);
        for (const { fields } of documents) {
          const members = [...(fields.get('labels')?.members ?? [])];
          deepEqual(members, [['b', { value: '1', version: version({ lamport: 1n }) }]]);
        }
      }
    },
  },
  {
    title: 'FLD-1: many members of one document in one call are all stored',
    async run({ open }) {
      const views = await open();
      await show(views);
      const tags = Array.from({ length: 300 }, (_, at) => `tag-${String(at).padStart(3, '0')}`);
      await views.apply(
        STREAM,
        EPOCH,
        tags.map((tag) => add(tag)),
      );
      deepEqual(await members(views), tags);
    },
  },
  {
    title:
      'FLD-8: a document exists as long as one of its members does, and so does a field; pages count existing documents',
    kills: 'showsEmptyDocuments',
    alsoFails: ['ignoresRemoves'],
    async run({ open }) {
      const views = await open();
      await show(views);
      const empty = ['e1', 'e2', 'e4'].flatMap((id) => [
        remove('early', { id }),
        add('x', { id }),
        remove('x', { id }),
      ]);
      await views.apply(STREAM, EPOCH, [...empty, change({ id: 'e2' }), change({ id: 'e3' })]);
      equal(await views.document(STREAM, 'events', 'e1'), null);
      deepEqual([...((await views.document(STREAM, 'events', 'e2'))?.fields.keys() ?? [])], ['body']);
      const page = await views.documents(STREAM, 'events', null, 3);
      deepEqual([page.documents.map(({ id }) => id), page.next], [['e2', 'e3'], null]);
    },
  },
  {
    title: 'FLD-8: every field has its shape',
    kills: 'forgetsShapes',
    async run({ open }) {
      const views = await open();
      await show(views);
      const shapes: FieldShape[] = ['register', 'set', 'list', 'counter', 'latest'];
      for (const shape of shapes) await views.apply(STREAM, EPOCH, [change({ field: shape, shape, member: '7' })]);
      const fields = (await views.document(STREAM, 'events', 'e1'))!.fields;
      deepEqual([...fields].map(([name, { shape }]) => [name, shape]).sort(), shapes.map((s) => [s, s]).sort());
    },
  },
  {
    title: 'SEC-2: different fields and members never share a cell',
    kills: 'joinsFieldAndMember',
    async run({ open }) {
      const views = await open();
      await show(views);
      const cells = [
        ['a#b', 'c'],
        ['a', 'b#c'],
        ['a', 'c'],
        ['a#', 'b'],
        ['a%23b', 'c'],
        ['', 'a'],
        ['.', '\u{10ffff}'],
      ] as const;
      const changes = cells.map(([field, member], at) => add(member, { field, value: String(at) }));
      await views.apply(STREAM, EPOCH, changes);
      const { fields } = (await views.document(STREAM, 'events', 'e1'))!;
      for (const [at, [field, member]] of cells.entries())
        equal(fields.get(field)?.members.get(member)?.value, String(at));
    },
  },
  {
    title: 'FLD-1: a document can have a register and sets, and a remove affects only its member',
    kills: 'removesTheField',
    alsoFails: ['ignoresRemoves'],
    async run({ open }) {
      const views = await open();
      await show(views);
      await views.apply(STREAM, EPOCH, [change({ value: '1' }), add('a'), add('b'), add('a', { field: 'watchers' })]);
      await views.apply(STREAM, EPOCH, [remove('a')]);
      equal(await valueOf(views), '1');
      deepEqual([await members(views), await members(views, 'watchers')], [['b'], ['a']]);
    },
  },
];

async function members(views: Views, field = 'labels'): Promise<string[]> {
  const { fields } = (await views.document(STREAM, 'events', 'e1'))!;
  return [...(fields.get(field)?.members.keys() ?? [])].sort();
}
