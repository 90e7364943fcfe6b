import { strict as assert } from 'node:assert';

/** What is posted to the table `calls`, and how the result is verified. */
export interface Workload {
  readonly partitions: number;
  /** The other members of the table's file. */
  readonly file: object;
  /** The text of FOLD_REDUCERS. */
  readonly module?: string;
  customerOf(n: number): number;
  /** Whether the first events, numbered from 1, are all folded. Throws if they are, but to a wrong result. */
  isFolded(worker: string, events: number): Promise<boolean>;
}

const CUSTOMERS_IN_TOTAL = 10;
const CUSTOMERS_WITH_STATES = 1000;

export function totalOver(partitions: number): Workload {
  return {
    partitions,
    file: { revision: 1, totals: { usage: { by: ['customer'], sum: ['n'] } } },
    customerOf: (n) => n % CUSTOMERS_IN_TOTAL,
    async isFolded(worker, events) {
      const groups = [...(await listBodies<{ count: number; sum: { n: number } }>(worker, 'usage')).values()];
      const count = groups.reduce((all, group) => all + group.count, 0);
      const sum = groups.reduce((all, group) => all + group.sum.n, 0);
      if (count < events) return false;
      assert.deepEqual([count, sum], [events, (events * (events + 1)) / 2]);
      return true;
    },
  };
}

interface Account {
  readonly count: number;
  /** It differs for any other order of the events. */
  readonly trail: number;
}

function addCall(state: Account | null, n: number): Account {
  return { count: (state?.count ?? 0) + 1, trail: ((state?.trail ?? 0) * 31 + n) % 1_000_003 };
}

/** With a hot key, every second event is for one customer. */
export function statesOver(partitions: number, { hasHotKey = false } = {}): Workload {
  const customerOf = (n: number): number => (hasHotKey && n % 2 === 0 ? 0 : n % CUSTOMERS_WITH_STATES);
  const fold = `fold: (state, { data }) => (${addCall})(state, data.n)`;
  return {
    partitions,
    file: partitions > 0 ? { partition_key: 'customer' } : { ordered: true },
    module: `export default { projections: [{ kind: 'account', table: 'calls', key: ({ data }) => data.customer, ${fold} }] };`,
    customerOf,
    async isFolded(worker, events) {
      const states = await listBodies<Account>(worker, 'account');
      if ([...states.values()].reduce((all, { count }) => all + count, 0) < events) return false;
      const expected = new Map<string, Account>();
      for (let n = 1; n <= events; n++) {
        const key = String(customerOf(n));
        expected.set(key, addCall(expected.get(key) ?? null, n));
      }
      assert.deepEqual(states, expected);
      return true;
    },
  };
}

/** Returns fewer if the wait for the heads has timed out. */
async function listBodies<Body>(worker: string, kind: string): Promise<Map<string, Body>> {
  type Page = { documents?: { id: string; fields: { body: Body } }[]; next?: string | null };
  const bodies = new Map<string, Body>();
  for (let query: string | null = 'min_seq=head&wait=50'; query !== null;) {
    const response = await fetch(`${worker}/v1/streams/0.calls/documents/${kind}?limit=1000&${query}`);
    const { documents = [], next } = (await response.json()) as Page;
    for (const { id, fields } of documents) bodies.set(id, fields.body);
    query = next ? `after=${next}` : null;
  }
  return bodies;
}
