import { Concerns } from '@tidemark/fold/concerns';
import { forgotten, standInOf } from '@tidemark/wire/forget';
import { findRejects, identifyReject } from './rejects.ts';
import type { Search } from './search.ts';

const JANUARY = { field: 'time', zone: 'UTC', from: '2025-01-01T00:00:00Z', to: '2025-02-01T00:00:00Z' };
const BOTH = { ...JANUARY, to: '2025-03-01T00:00:00Z' };

/** Each reject arrives at its own time. Pages have two ops. */
function search(
  times: string[],
  period: typeof JANUARY,
  floor = 0,
  reviewed: Search['reviewed'] = { ids: new Set(), rejectsThrough: 0n },
) {
  const ops = times.map((time) => {
    const value = JSON.stringify({ id: '0'.repeat(64), error: 'wrong', text: JSON.stringify({ time }) });
    return { value, wall_clock: time };
  });
  const relay = {
    fetchEndsIfAllowed: async () => ({ head: ops.length, floor, erased_through: 0 }),
    async *readOps() {
      for (let at = floor; at < ops.length; at += 2)
        yield { ops: ops.slice(at, at + 2), next: BigInt(Math.min(at + 2, ops.length)) };
    },
  } as never;
  return findRejects({ relay, tenant: '0', table: 'calls', concerns: new Concerns({ period }), reviewed, report() {} });
}

test('QRY-8: a reject of a later period waits for its own invoice, which also notices its deletion', async () => {
  const times = ['2024-12-01', '2025-01-05', '2025-01-06', '2025-02-02', '2025-01-07'];
  const january = await search(times, JANUARY);
  expect(january).toMatchObject({ warnings: [{ cause: 'rejects', count: 3n }], rejectsThrough: 3n });

  const reviewed = { ids: new Set(january.warnings[0]!.ids), rejectsThrough: january.rejectsThrough };
  const once = { warnings: [{ cause: 'rejects', count: 1n }], rejectsThrough: 5n };
  expect(await search(times, BOTH, 0, reviewed)).toMatchObject(once);
  expect(await search(times, BOTH, 3, reviewed)).toMatchObject(once);
  expect((await search(times, BOTH, 4, reviewed)).warnings).toMatchObject([{ cause: 'deleted-rejects', count: 1n }]);
});

test('QRY-8: of several rejects of a later period, the first ends what counts as reviewed', async () => {
  expect((await search(['2025-01-05', '2025-02-02', '2025-02-03'], JANUARY)).rejectsThrough).toBe(1n);
});

test('QRY-8: an accepted reject does not cover the same record when it arrives again', () => {
  expect(identifyReject('{}', '2025-01-05')).not.toBe(identifyReject('{}', '2025-02-05'));
});

test('the warning stays short for any number of rejects', async () => {
  const times = Array.from({ length: 5000 }, (_, at) => new Date(Date.parse('2025-01-02') + at).toISOString());
  const { warnings } = await search(times, JANUARY);
  expect(warnings.map(({ count, message }) => [count, message.length < 500])).toEqual([[5000n, true]]);
});

test('ERA-5: an accepted reject keeps its id when values of its record are replaced', () => {
  const value = JSON.stringify({ id: '0'.repeat(64), error: 'e', text: '{"mail":"m"}', bytes: 12 });
  const reject = { value, targetKind: 'calls_rejected', targetId: '', wallClock: '2025-01-05' };
  const after = forgotten(reject, { standIn: standInOf('a'), values: [2], renames: false });
  expect(after.value).toContain(standInOf('a'));
  expect(identifyReject(after.value, after.wallClock)).toBe(identifyReject(value, reject.wallClock));
});
