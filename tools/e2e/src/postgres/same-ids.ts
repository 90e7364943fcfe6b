import { post } from '../testing/http.ts';
import { query } from '../testing/postgres-address.ts';
import { start } from '../testing/lifetime-drill.ts';
import { current } from '../testing/release.ts';

interface Result {
  readonly ok?: true;
  readonly duplicate?: true;
  readonly op: string;
  readonly content?: string;
}

const ROUNDS = 30;

/** How many events the queue has ever stored, and how many ids are marked without ever having had a claim. */
export async function countsIn(databaseUrl: string): Promise<{ queued: number; unclaimed: number }> {
  // Ingest keeps markers of the queue among the ids.
  const isOfEvent = "key::text NOT LIKE '00000000-0000-0000-%'";
  const counts = `SELECT
    (SELECT max(nth + count - 1) FROM queue_batches)::integer AS queued,
    (SELECT count(*) FROM dedupe_ids WHERE claim < 0 AND ${isOfEvent})::integer AS unclaimed`;
  return (await query(databaseUrl, counts)).rows[0];
}

/** Two replicas of this build and one of `released` get the same records at once, and each gets some first. */
export async function postSameIds(databaseUrl: string, released: string): Promise<void> {
  const env = { TIDEMARK_STORE: 'postgres', DATABASE_URL: databaseUrl, INGEST_ADDR: '127.0.0.1:0' };
  const replicas = await Promise.all([current, current, released].map((build) => start('ingest', env, build)));
  const [first, second, old] = replicas.map(({ url }) => url) as [string, string, string];

  const [stored] = await postWithRetry(first, [{ event_id: 'new', n: 1 }]);
  expect(await countsIn(databaseUrl)).toEqual({ queued: 1, unclaimed: 1 });
  expect(await postWithRetry(old, [{ event_id: 'new', n: 1 }])).toMatchObject([{ duplicate: true, op: stored!.op }]);
  const again = [1, 2].map((n) => ({ event_id: 'new', n }));
  expect(await postWithRetry(second, again)).toMatchObject([{ content: 'same' }, { content: 'different' }]);
  expect(await postWithRetry(old, [{ event_id: 'old' }])).toMatchObject([{ ok: true }]);
  expect(await postWithRetry(first, [{ event_id: 'old' }])).toMatchObject([{ duplicate: true }]);

  for (let round = 0; round < ROUNDS; round++) {
    const records = [0, 1, 2].map((n) => ({ event_id: `${round}-${n}` }));
    const urls = round % 2 === 0 ? [first, second, first] : [old, first, second];
    const answers = await Promise.all(urls.map((url) => postWithRetry(url, records)));
    for (const at of records.keys()) {
      const results = answers.map((all) => all[at]!);
      expect(results.map(({ ok }) => (ok ? 'ok' : 'duplicate')).sort()).toEqual(['duplicate', 'duplicate', 'ok']);
      expect(new Set(results.map(({ op }) => op)).size).toBe(1);
    }
  }
  const { queued, unclaimed } = await countsIn(databaseUrl);
  expect(queued).toBe(2 + 3 * ROUNDS);
  expect(unclaimed).toBeGreaterThan(ROUNDS);
}

/** Posts again for as long as another request holds an id. */
async function postWithRetry(url: string, records: readonly object[]): Promise<Result[]> {
  for (;;) {
    const answer = await post(`${url}/v1/ingest?table=events&details=1`, JSON.stringify(records));
    const text = await answer.text();
    if (answer.status === 503 && text.includes('in flight')) continue;
    if (answer.status !== 200) throw new Error(`${answer.status} ${text}`);
    return (JSON.parse(text) as { results: Result[] }).results;
  }
}
