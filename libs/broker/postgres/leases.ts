import type { PostgresConnection } from '@tidemark/driver/postgres';
import type { Lease } from '../port.ts';
import { ACQUIRE, HOLDERS, LAST_TERMS, RELEASE, RENEW, SHORTEN } from './statements.ts';

/**
 * Leases on the database's clock. They are not synced: after a crash of the server one may be free early.
 *
 * When that clock was set back, a lease would last longer by the step. It is shortened to `ttlMs` and not taken,
 * because its holder may be alive: then that one renews it in time.
 */
export async function acquireLease(
  connection: PostgresConnection,
  name: string,
  owner: string,
  ttlMs: number,
  warn: (message: string) => void,
): Promise<Lease | null> {
  const [nameBytes, ownerBytes] = [Buffer.from(name), Buffer.from(owner)];
  const write = async <Row extends unknown[]>(text: string, values: unknown[]): Promise<Row | undefined> => {
    const statement = { text, values: [nameBytes, ...values], keepsPlan: true };
    const [rows = []] = await connection.write<Row>([statement], { sync: 'never' });
    return rows[0];
  };
  type Attempt = [term: bigint | null, isOverlong: boolean | null];
  const [term = null, isOverlong] = (await write<Attempt>(ACQUIRE, [ownerBytes, ttlMs])) ?? [];
  if (isOverlong && (await write(SHORTEN, [ownerBytes, ttlMs])) !== undefined)
    warn(`the clock of ${connection.where} has gone back: the lease ${name} was shortened to its ${ttlMs} ms`);
  if (term === null) return null;
  return {
    renew: async () => (await write(RENEW, [term, ttlMs])) !== undefined,
    release: async () => void (await write(RELEASE, [term])),
  };
}

export async function heldLeases(connection: PostgresConnection, ttlMs: number): Promise<Map<string, string>> {
  const rows = await connection.read<[Buffer, Buffer]>({ text: HOLDERS, values: [ttlMs] });
  return new Map(rows.map(([name, owner]) => [name.toString(), owner.toString()]));
}

interface LastTerm {
  readonly term: bigint;
  readonly owner: string;
}

/**
 * Reads the last terms of leases. Calls with no `await` between them share a statement, such as the two with which
 * ingest checks for erasures and restores. A call never joins or waits for a statement that has begun.
 */
export class LastTerms {
  readonly #connection: PostgresConnection;
  #next: { readonly names: Set<string>; readonly terms: Promise<Map<string, LastTerm>> } | null = null;

  constructor(connection: PostgresConnection) {
    this.#connection = connection;
  }

  /** Returns undefined if the lease was never acquired. */
  async read(name: string): Promise<LastTerm | undefined> {
    if (this.#next === null) {
      const names = new Set<string>();
      this.#next = { names, terms: Promise.resolve().then(() => this.#readAll(names)) };
    }
    this.#next.names.add(name);
    return (await this.#next.terms).get(name);
  }

  async #readAll(names: ReadonlySet<string>): Promise<Map<string, LastTerm>> {
    this.#next = null;
    const values = [Array.from(names, (name) => Buffer.from(name))];
    const rows = await this.#connection.read<[Buffer, bigint, Buffer]>({ text: LAST_TERMS, values, keepsPlan: true });
    return new Map(rows.map(([name, term, owner]) => [name.toString(), { term, owner: owner.toString() }]));
  }
}
