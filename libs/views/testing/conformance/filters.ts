import { deepEqual, equal } from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import type { ViewChange, Views } from '../../port.ts';
import { UNSEEN_MAX } from '../../reading.ts';
import { parseWhere } from '../../where.ts';
import { EPOCH, STREAM, type ViewsHarness, add, change, index, show, version } from './harness.ts';

const LONG = 'ж'.repeat(1500);
const escaped = (text: string): string =>
  text.replaceAll(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Conditions on records and arrays. Every case asks without and with indexes. */
export const filterCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-8: records are found by their members: by name, or by a JSON pointer',
    kills: 'takesPointersForNames',
    async run({ open }) {
      const records = {
        a: '{"who":"Bo","order":{"id":7},"lines":[{"sku":"x"}],"a/b":1,"body":"hi"}',
        b: '{"who":"Al","order":{"id":8},"lines":{"0":{"sku":"x"}},"it\'s \\"\\\\.[":{"":true}}',
        c: '{"order":7,"order.id":7}',
        d: '"hi"',
      };
      await findsAlike(await open(), recordsOf(records), [
        ['{"who":"Bo"}', 'a'],
        ['{"/order/id":7}', 'a'],
        ['{"/order/id":{"gte":7}}', 'a b'],
        ['{"order.id":7}', 'c'],
        ['{"/lines/0/sku":"x"}', 'a b'],
        ['{"/a~1b":1}', 'a'],
        ['{"/it\'s \\"\\\\.[/":true}', 'b'],
        ['{"body":"hi"}', 'a d'],
      ]);
    },
  },
  {
    title: 'FLD-8: a document with other fields than `body` is no record, and is found by its fields',
    kills: 'takesEveryBodyForARecord',
    async run({ open }) {
      const changes = [
        ...recordsOf({ a: '{"who":"Bo"}', b: '{"who":"Bo"}' }),
        change({ id: 'b', field: 'title', value: '"x"' }),
        change({ id: 'c', field: 'who', value: '"Bo"' }),
        add('Bo', { id: 'd', field: 'who' }),
      ];
      await findsAlike(await open(), changes, [['{"who":"Bo"}', 'a c d']]);
    },
  },
  {
    title: 'FLD-8: an array is found by one element that meets all conditions on it',
    kills: 'meetsBoundsApart',
    async run({ open }) {
      const changes = [
        ...recordsOf({ a: '{"tags":["bio","rye",1,20]}', b: '{"tags":[["rye"],{"rye":1},5]}', c: '{"tags":"rye"}' }),
        change({ id: 'd', field: 'tags', value: ' ["rye"]' }),
        change({ id: 'e', field: 'tags', value: '[]' }),
      ];
      await findsAlike(await open(), changes, [
        ['{"tags":"rye"}', 'a c d'],
        ['{"tags":{"gt":2,"lt":10}}', 'b'],
      ]);
    },
  },
  {
    title: 'FLD-8: a list finds each of its values, and null finds a field that is null or absent',
    kills: 'ignoresNullInLists',
    alsoFails: ['meetsAnyCondition'],
    async run({ open }) {
      const changes = [
        ...membersOf({ a: '"ok"', b: '5.0', c: 'null', d: '""', e: '["x","ok"]', f: '9007199254740993', g: '"5"' }),
        ...recordsOf({ h: '{"w":1}', i: '{"v":{"w":null}}' }),
        change({ id: 'j', field: 'w', value: '1' }),
        change({ id: 'k', field: 'v', value: '"ok"' }),
      ];
      await findsAlike(await open(), changes, [
        ['{"v":["ok",5]}', 'a b e k'],
        ['{"v":[9007199254740992,"5"]}', 'g'],
        ['{"v":[null]}', 'c h j'],
        ['{"v":[null,""]}', 'c d h j'],
        ['{"v":[null],"w":1}', 'h j'],
        ['{"v":"ok","w":[null,2]}', 'a e k'],
        ['{"/v/w":[null]}', 'a b c d e f g h i j k'],
      ]);
    },
  },
  {
    title: 'FLD-8: numbers are compared exactly, however they are spelled and however long they are',
    kills: 'roundsDecimals',
    async run({ open }) {
      const numbers = {
        a: '5',
        b: '50.0e-1',
        c: `0.${'0'.repeat(11_000)}5e11001`,
        d: '5.00000000000000000001',
        e: '9007199254740993',
        f: '9007199254740992',
        g: '1e400',
        h: '1e999999',
        i: '-0.0',
        j: '-1e-400',
        k: '-2.50',
        l: '"5"',
        m: '-1e400',
      };
      await findsAlike(await open(), membersOf(numbers), [
        ['{"v":5}', 'a b c'],
        ['{"v":5.00000000000000000001}', 'd'],
        ['{"v":{"gt":5}}', 'd e f g h'],
        ['{"v":9007199254740993}', 'e'],
        ['{"v":10e399}', 'g'],
        ['{"v":{"gt":1e400}}', 'h'],
        ['{"v":0}', 'i'],
        ['{"v":-2.5}', 'k'],
        ['{"v":{"lt":0}}', 'j k m'],
        ['{"v":{"gte":-3}}', 'a b c d e f g h i j k'],
      ]);
    },
  },
  {
    title: 'FLD-8: texts are found however they are spelled and however long they are, whatever else the record holds',
    kills: 'missesLongSpellings',
    async run({ open }) {
      const changes = [
        ...membersOf({ a: `"${LONG}"`, b: `"${escaped(LONG)}"`, c: `"${LONG}!"`, d: '"a\\u0000b"', e: '"\\ud800"' }),
        ...recordsOf({
          f: ' { "\\u0076" : "\\u0061" } ',
          g: '{"v\\u0000":"z","v":"a"}',
          h: '{"x":"\\udc00","y":1e999999,"v":"a"}',
          i: `{"x":${'['.repeat(1100)}${']'.repeat(1100)},"v":"a"}`,
          j: '{"x":1,"x":2,"v":"a"}',
          k: '{"v":"\\ud83d\\ude00"}',
        }),
        change({ id: 'l', field: 'v', value: `"${escaped(LONG)}"` }),
      ];
      await findsAlike(await open(), changes, [
        [`{"v":"${LONG}"}`, 'a b l'],
        [`{"v":{"gt":"${LONG}"}}`, 'c k'],
        ['{"v":"a"}', 'f g h i j'],
        ['{"v":"a\\u0000b"}', 'd'],
        ['{"v":"😀"}', 'k'],
        ['{"v":{"gt":"a"}}', 'a b c d k l'],
      ]);
    },
  },
  {
    title: 'FLD-8: a member that a record has twice never matches',
    kills: 'takesTheLastOfRepeated',
    async run({ open }) {
      const records = { a: '{"v":1,"v":2}', b: '{"v":2,"\\u0076":1}', c: '{"v":1}' };
      await findsAlike(await open(), recordsOf(records), [
        ['{"v":1}', 'c'],
        ['{"v":2}', ''],
        ['{"v":[null,1,2]}', 'c'],
      ]);
    },
  },
  {
    title: 'FLD-8: an index takes any record, and follows the changes of a worker that did not set it',
    kills: 'findsOnlyWhatWasIndexed',
    async run({ open }) {
      const [views, other] = [await open(), await open()];
      await show(views);
      await other.apply(STREAM, EPOCH, recordsOf({ a: '{"v":"old"}' }));
      await index(views, 'v');
      const [id, text] = [noise(900), noise(4000)];
      await other.apply(STREAM, EPOCH, [
        change({ id: 'a', value: '{"v":"new"}', version: version({ lamport: 2n }) }),
        change({ id, value: `{"v":"${text}"}` }),
      ]);
      deepEqual(await found(views, '{"v":"old"}'), []);
      deepEqual(await found(views, '{"v":"new"}'), ['a']);
      deepEqual(await found(views, `{"v":"${text}"}`), [id]);
    },
  },
];

/** Text that a database cannot compress. */
export const noise = (length: number): string =>
  createHash('shake256', { outputLength: length }).digest('base64url').slice(0, length);

const recordsOf = (records: Readonly<Record<string, string>>): ViewChange[] =>
  Object.entries(records).map(([id, value]) => change({ id, value }));

/** Records whose member `v` has these values. */
const membersOf = (values: Readonly<Record<string, string>>): ViewChange[] =>
  Object.entries(values).map(([id, value]) => change({ id, value: `{"v":${value}}` }));

/** Each question is a filter, and the ids that it finds. */
async function findsAlike(
  views: Views,
  changes: readonly ViewChange[],
  questions: readonly (readonly [string, string])[],
): Promise<void> {
  await show(views);
  await views.apply(STREAM, EPOCH, changes);
  const named = questions.flatMap(([where]) => parseWhere(where).map(({ field }) => field));
  for (const indexed of [[], named]) {
    await index(views, ...indexed);
    for (const [where, ids] of questions) {
      const label = `${where.slice(0, 80)} with ${indexed.length} indexes`;
      deepEqual([label, (await found(views, where)).join(' ')], [label, ids]);
    }
  }
}

/** The ids of the first page. */
async function found(views: Views, where: string): Promise<string[]> {
  const { documents } = await views.documents(STREAM, 'events', null, 100, undefined, parseWhere(where));
  return documents.map(({ id }) => id);
}

/** For a store with indexes: shows that they are used, because without one the first page ends before the record. */
export async function findsBehindMany(views: Views, other: Views): Promise<void> {
  await show(views);
  await index(other);
  const many = Array.from({ length: UNSEEN_MAX }, (_, nth) => change({ id: `a${nth}`, value: '{"v":1,"w":"x"}' }));
  const counted = (member: string) => change({ id: 'zz', field: 'v', shape: 'counter', member, value: '-2' });
  await views.apply(STREAM, EPOCH, [
    ...many,
    counted('1'),
    counted('2'),
    change({ id: 'z', value: '{"v":2.5,"w":"x"}' }),
  ]);
  equal((await found(views, '{"v":2.5}')).length, 0);
  await index(other, 'w', 'v');
  for (const where of ['{"v":2.5}', '{"v":{"gt":2}}', '{"w":"x","v":2.5}']) deepEqual(await found(views, where), ['z']);
  deepEqual(await found(views, '{"v":-4}'), ['zz']);
}
