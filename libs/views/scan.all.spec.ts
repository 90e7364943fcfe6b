import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { compareUtf8 } from '@tidemark/kernel';
import { serverTests } from '@tidemark/tools-services/testing';
import type { ScanPage, ScanRequest, Views } from './port.ts';
import { connectSqliteViews } from './sqlite/index.ts';
import { EPOCH, STREAM, change, remove, show, startBuild, version } from './testing/conformance/harness.ts';
import { Scratch } from './testing/postgres/scratch.ts';

const MARCH = { at: 1, low: '2026-03-01', high: '2026-04-01' };
const ODD_NAMES = [null, 'null', '', 'a', 'a"', 'a\\', 'a",', '","2026-03-05', '\0', '\ud800', '\u2028', '~', '😀'];

const scan = (views: Views, request: Partial<ScanRequest> = {}): Promise<ScanPage> =>
  views.scan!({ stream: STREAM, kind: 'events', field: 'body', after: null, limit: 1000, ...request });

async function write(views: Views, ids: readonly string[], value = '1'): Promise<void> {
  await show(views);
  const changes = ids.map((id) => change({ id, value }));
  await views.apply(STREAM, EPOCH, changes);
}

async function readPages(views: Views, request: Partial<ScanRequest>): Promise<string[][]> {
  const pages: string[][] = [];
  let after: string | null = null;
  do {
    const page: ScanPage = await scan(views, { ...request, after });
    pages.push(page.rows.map(([id]) => id));
    after = page.next;
  } while (after !== null);
  return pages;
}

const CASES: Readonly<Record<string, (views: Views) => Promise<void>>> = {
  async 'QRY-4: a scan reads one register of one kind in the shown epoch'(views) {
    const seq = 2n ** 60n + 1n;
    await views.apply(STREAM, EPOCH, [
      change({ id: 'a', value: '1.0', version: version({ seq }) }),
      change({ id: 'b', kind: 'other' }),
      change({ id: 'c', field: 'other' }),
      remove('', { id: 'd', field: 'body', shape: 'register' }),
    ]);
    expect(await scan(views)).toEqual({ rows: [], next: null });
    await show(views);
    const epoch = await startBuild(views);
    await views.apply(STREAM, epoch, [change({ id: 'e' })]);
    for (const range of [undefined, MARCH])
      expect(await scan(views, { range })).toEqual({ rows: [['a', '1.0', seq]], next: null });
    await views.switchTo(STREAM, epoch);
    expect(await readPages(views, {})).toEqual([['e']]);
    expect(await scan(views, { kind: 'events\0' })).toEqual({ rows: [], next: null });
  },

  async 'QRY-1: a scan returns each id that is in the range or undated once, whatever names precede it'(views) {
    // The time of these ids lies before, across and behind the place where they are truncated.
    const long = [430, 480, 484, 488, 492, 600].map((bytes) => 'é'.repeat(bytes / 2));
    const days = ['2026-01-01', '2026-02-28', '2026-03-01', '2026-03-31', '2026-04-01', '2026-05-01', null];
    const groups = [...ODD_NAMES, ...long].flatMap((name) =>
      [null, 'b'].flatMap((model) => days.flatMap((day) => ['u', 'v'].map((user) => [name, model, day, user]))),
    );
    const ids = groups.map((group, nth) => {
      const bytes = Buffer.from(JSON.stringify(group));
      return bytes.length > 500 ? `${bytes.subarray(0, 500).toString()}…${nth}` : bytes.toString();
    });
    const wanted = new Set(ids.filter((_, nth) => groups[nth]![2]?.startsWith('2026-03') ?? true));
    await write(views, ids);
    for (const limit of [5, 11, 1000]) {
      const found = (await readPages(views, { limit, range: { ...MARCH, at: 2 } })).flat();
      expect(found.filter((id) => wanted.has(id))).toEqual([...wanted].sort(compareUtf8));
      expect(found.length).toBeLessThan(ids.length);
    }
  },

  async 'QRY-3: a scan reads at most two ids outside the range for each prefix'(views) {
    const days = Array.from({ length: 50 }, (_, nth) => `${2000 + nth}-03-17`);
    const ids = ODD_NAMES.flatMap((name) => days.map((day) => JSON.stringify([name, day])));
    await write(views, ids);
    const { rows, next } = await scan(views, { range: MARCH });
    expect(rows.filter(([id]) => id.includes('2026-03-17'))).toHaveLength(ODD_NAMES.length);
    expect(rows.length).toBeLessThanOrEqual(3 * ODD_NAMES.length);
    expect(next).toBeNull();
  },

  async 'QRY-3: a scan ends before the given text, and returns values with line breaks unchanged'(views) {
    const ids = [1, 2, 3, 4].map((day) => `["a","2026-03-0${day}"]`);
    await write(views, ids, '[\n1]');
    for (const range of [undefined, MARCH]) {
      expect(await readPages(views, { range, before: ids[3], limit: 2 })).toEqual([ids.slice(0, 2), [ids[2]]]);
      const { rows } = await scan(views, { range });
      expect(rows.map(([, value]) => value)).toEqual(ids.map(() => '[\n1]'));
    }
  },

  async 'QRY-3: a scan jumps to one value behind each period'(views) {
    const names = [...ODD_NAMES, 'acme', 'acme ', 'acme~', 'acm', ...Array.from({ length: 50 }, (_, nth) => `c${nth}`)];
    const days = ['2026-03-01', '2026-03-02', null];
    await write(
      views,
      days.flatMap((day) => names.map((name) => JSON.stringify([day, name]))),
    );
    const [ids = []] = await readPages(views, { range: { at: 1, low: 'acme"', high: 'acme"~' } });
    const wanted = days.flatMap((day) => ['acme', null].map((name) => JSON.stringify([day, name])));
    expect(ids.filter((id) => wanted.includes(id))).toEqual(wanted);
    expect(ids.length).toBeLessThanOrEqual(4 * days.length);
  },

  async 'QRY-3: a page of a scan ends at its limit, or with the value that reaches its bytes'(views) {
    const ids = [1, 2, 3, 4, 5].map((day) => `["a","2026-03-0${day}"]`);
    await write(views, ids, `"${'é'.repeat(49)}"`);
    for (const range of [undefined, MARCH]) {
      const sizes = async (request: Partial<ScanRequest>) =>
        (await readPages(views, { range, ...request })).map((page) => page.length);
      expect(await sizes({ limit: 4 })).toEqual([4, 1]);
      expect(await sizes({ bytesMax: 200 })).toEqual([2, 2, 1]);
      expect(await sizes({ bytesMax: 201 })).toEqual([3, 2]);
      expect(await sizes({ bytesMax: 1 })).toEqual([1, 1, 1, 1, 1, 0]);
    }
  },
};

const postgresTest = serverTests('postgres');

for (const [title, run] of Object.entries(CASES)) {
  test(`${title}, on SQLite`, async () => {
    const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-views-'));
    const views = await connectSqliteViews({ file: path.join(folder, 'views.sqlite') });
    try {
      await run(views);
    } finally {
      await views.close();
      rmSync(folder, { recursive: true });
    }
  });

  postgresTest(`${title}, on Postgres`, async ({ endpoint }) => {
    const scratch = await Scratch.make(endpoint);
    try {
      await run(await scratch.open());
    } finally {
      await scratch.remove();
    }
  });
}
