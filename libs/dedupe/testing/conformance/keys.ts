import { createHash } from 'node:crypto';
import { type DedupeCase, eachClaimed, keyOf } from './harness.ts';

/** Which keys are the same and which are different. */
export const keyCases: readonly DedupeCase[] = [
  {
    title: 'DDP-1: the same id in two tables is two keys',
    kills: 'tablesShareIds',
    run: async ({ open }) =>
      eachClaimed(
        await open(),
        ['clicks', 'orders'].map((table) => keyOf('a', table)),
      ),
  },
  {
    title:
      "DDP-1: the same id and table in two tenants are two keys, also when one tenant's name is a prefix of the other",
    kills: 'tenantsShareIds',
    run: async ({ open }) =>
      eachClaimed(
        await open(),
        ['a', 'ab'].map((tenant) => keyOf('x', 'clicks', tenant)),
      ),
  },
  {
    title: 'DDP-1: keys whose joined tenant, table and id are the same text stay apart',
    kills: 'keyPartsRunTogether',
    run: async ({ open }) =>
      eachClaimed(await open(), [keyOf('c', 'ab', 't'), keyOf('bc', 'a', 't'), keyOf('c', 'b', 'ta')]),
  },
  {
    title: 'DDP-1: unusual table names stay apart: NUL, slash, percent, hash, 0xFF, tab, empty',
    kills: 'cleansTableNames',
    run: async ({ open }) =>
      eachClaimed(
        await open(),
        ['\0', '/', '%2F', '%', '#', '\u00ff', '\t', ''].map((table) => keyOf('a', table)),
      ),
  },
  {
    title:
      'DDP-1: unusual ids stay apart: a slash, its escaped form, an empty id, a space, digits with and without a fraction',
    kills: 'trimsIds',
    run: async ({ open }) =>
      eachClaimed(
        await open(),
        ['a/b', 'a%2Fb', 'a', ' a', 'a ', '', '1', '1.0', 'é', 'e\u0301'].map((id) => keyOf(id)),
      ),
  },
  {
    title: 'DDP-1: ids of 2,048 bytes that differ in the last byte stay apart',
    kills: 'cutsLongIds',
    run: async ({ open }) =>
      eachClaimed(
        await open(),
        ['a', 'b'].map((last) => keyOf('x'.repeat(2047) + last)),
      ),
  },
  {
    title: 'DDP-1: a long id and an id that is its hash stay apart',
    kills: 'hashesCollideWithIds',
    async run({ open }) {
      const long = 'x'.repeat(2048);
      const hash = createHash('sha256').update(long).digest('hex');
      await eachClaimed(
        await open(),
        [long, hash, `#${hash}`].map((id) => keyOf(id)),
      );
    },
  },
];
