import { deepEqual } from 'node:assert/strict';
import { compareUtf8 } from '@tidemark/kernel';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import { DELETION, type DocumentPage, type Views, type Where } from '../../port.ts';
import { MemoryViews } from '../memory.ts';
import { EPOCH, type Mutants, STREAM, type ViewsHarness, change, index, show, version } from './harness.ts';

const LAST = '\u{10ffff}';

/** Texts at which the next higher prefix is hard to spell, and wildcards of SQL. */
const ODD_PREFIXES = ['%', '_', '*', '\\', 'A', '\x7f', '\ud7ff', '\ue000', '\uffff', '😀', `b${LAST}`, LAST];

export const prefixCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-8: a list with a prefix has exactly the ids that begin with it, whatever its characters are',
    kills: 'endsAPrefixAtFfff',
    async run({ open }) {
      const views = await open();
      const ids = [...ODD_PREFIXES.flatMap((prefix) => [prefix, `${prefix}x`, `${prefix}${LAST}z`]), 'a', 'c', '\x80'];
      await store(views, ids);
      for (const prefix of ODD_PREFIXES) {
        const wanted = ids.filter((id) => id.startsWith(prefix));
        deepEqual((await idsOf(views, prefix, null)).toSorted(), wanted.toSorted(), prefix);
      }
      for (const prefix of ['none', 'a\0', '\ud83d', 'a'.repeat(5000)]) deepEqual(await idsOf(views, prefix, null), []);
    },
  },
  {
    title: 'FLD-8: a list with a prefix continues after any id, and passes no document outside the prefix',
    kills: 'cutsThePageAtItsPrefix',
    async run({ open }) {
      const views = await open();
      await store(views, ['al/1', 'bo/1', 'bo/2', 'bo/3', 'cy/1']);
      const deletion = change({ ...DELETION, id: 'bo0', version: version({ lamport: 9n, seq: 9n }) });
      await views.apply(STREAM, EPOCH, [deletion]);
      const page = await views.documents(STREAM, 'events', null, 10, undefined, [], 'bo/');
      deepEqual([page.documents.length, page.next, page.deletedLamport], [3, null, undefined]);
      deepEqual(await idsOf(views, 'bo/', 'a'), ['bo/1', 'bo/2', 'bo/3']);
      deepEqual(await idsOf(views, 'bo/', 'bo/1'), ['bo/2', 'bo/3']);
      for (const after of ['bo/3', 'bo0', 'z']) deepEqual(await idsOf(views, 'bo/', after), []);
      // A store reads a document with many fields in several steps.
      const fields = Array.from({ length: 12 }, (_, nth) => change({ id: 'al/1', field: `f${nth}` }));
      await views.apply(STREAM, EPOCH, fields);
      deepEqual(await idsOf(views, 'al/', null), ['al/1']);
    },
  },
  {
    title: 'FLD-8: a prefix and conditions select together, with and without an index',
    kills: 'ignoresThePrefixOfAFilter',
    async run({ open }) {
      const views = await open();
      const own = Array.from({ length: 120 }, (_, nth) => `bo/${100 + nth}`);
      await store(views, ['al/1', ...own, 'cy/1']);
      await views.apply(STREAM, EPOCH, [change({ id: 'bo/closed', value: '{"open":false}' })]);
      const where: Where = [{ field: 'open', test: 'eq', value: 'true' }];
      deepEqual(await idsOf(views, 'bo/', null, where, 200), own);
      await index(views, 'open');
      deepEqual(await idsOf(views, 'bo/', null, where, 200), own);
      deepEqual(await idsOf(views, 'bo/', 'bo/109', where, 200), own.slice(10));
    },
  },
];

async function store(views: Views, ids: readonly string[]): Promise<void> {
  await show(views);
  const changes = ids.map((id) => change({ id, value: '{"open":true}' }));
  await views.apply(STREAM, EPOCH, changes);
}

/** Returns the ids on all pages. */
async function idsOf(
  views: Views,
  prefix: string,
  first: string | null,
  where: Where = [],
  limit = 2,
): Promise<string[]> {
  const ids: string[] = [];
  let after = first;
  do {
    const page: DocumentPage = await views.documents(STREAM, 'events', after, limit, undefined, where, prefix);
    ids.push(...page.documents.map(({ id }) => id));
    after = page.next;
  } while (after !== null);
  return ids;
}

type ListArgs = Parameters<Views['documents']>;

class EndsAPrefixAtFfff extends MemoryViews {
  protected override hasPrefix(id: string, prefix: string): boolean {
    return super.hasPrefix(id, prefix) && (prefix === '' || compareUtf8(id, `${prefix}\uffff`) < 0);
  }
}

/** Reads on behind the prefix, and only leaves those documents out. */
class CutsThePageAtItsPrefix extends MemoryViews {
  override async documents(...args: ListArgs): Promise<DocumentPage> {
    const [stream, kind, after, limit, bytesMax, where] = args;
    const { deletedLamport } = await super.documents(stream, kind, after, limit, bytesMax, where);
    return { ...(await super.documents(...args)), ...(deletedLamport !== undefined && { deletedLamport }) };
  }
}

class IgnoresThePrefixOfAFilter extends MemoryViews {
  override documents(...[stream, kind, after, limit, bytesMax, where = [], prefix]: ListArgs): Promise<DocumentPage> {
    return super.documents(stream, kind, after, limit, bytesMax, where, where.length > 0 ? '' : prefix);
  }
}

export const prefixMutants: Mutants = {
  endsAPrefixAtFfff: (store) => new EndsAPrefixAtFfff(store),
  cutsThePageAtItsPrefix: (store) => new CutsThePageAtItsPrefix(store),
  ignoresThePrefixOfAFilter: (store) => new IgnoresThePrefixOfAFilter(store),
};
