// Folding 1,000,000 events from a SQLite log into SQLite views with two totals, against the same without totals.
import { strict as assert } from 'node:assert';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { OpStore } from '@tidemark/op-store';
import { connectSqlite } from '@tidemark/op-store/sqlite';
import { ViewsFile } from '../fold/views-file.ts';
import { clock, sleeper } from '../fold/world.ts';
import { STREAM, bodiesOf, rideFolder, rideOf, rideOp, totalsBy } from './rides.ts';

export const WITHOUT_TOTALS = 'without totals';
const BATCH = 1000;
const FOLDS = [
  { name: WITHOUT_TOTALS, member: null },
  { name: 'two totals of 100 groups', member: 'station' },
  { name: 'two totals of 100,000 groups', member: 'customer' },
] as const;

/** Milliseconds for all events, by the name of the fold. */
export async function measureFoldCost(events: number): Promise<Map<string, number>> {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-bench-totals-'));
  const { opStore } = await connectSqlite({ file: path.join(folder, 'relay.sqlite'), clock, sleeper });
  try {
    for (let from = 1; from <= events; from += BATCH)
      await opStore.append(
        STREAM,
        Array.from({ length: BATCH }, (_, nth) => rideOp(from + nth)),
      );
    // Warms up.
    await fold(opStore, BATCH * 10, null);
    const times = new Map<string, number>();
    for (const { name, member } of FOLDS) times.set(name, await fold(opStore, events, member));
    return times;
  } finally {
    await opStore.close();
    rmSync(folder, { recursive: true });
  }
}

async function fold(opStore: OpStore, events: number, member: 'station' | 'customer' | null): Promise<number> {
  const file = await ViewsFile.make();
  try {
    const ms = await rideFolder(opStore, file.views, member === null ? [] : totalsBy(member))(events);
    if (member !== null) assertMinutes(await bodiesOf(file.views, 'ridden'), events, member);
    return ms;
  } finally {
    await file.remove();
  }
}

function assertMinutes(bodies: ReadonlyMap<string, string>, events: number, member: 'station' | 'customer'): void {
  const expected = new Map<string, number>();
  for (let nth = 1; nth <= events; nth++) {
    const ride = rideOf(nth);
    expected.set(ride[member], (expected.get(ride[member]) ?? 0) + ride.minutes);
  }
  assert.equal(bodies.size, expected.size);
  for (const [id, body] of bodies)
    assert.equal((JSON.parse(body) as { sum: { minutes: number } }).sum.minutes, expected.get(id));
}
