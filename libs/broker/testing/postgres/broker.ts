import { closeAfterTest } from '@tidemark/driver/postgres/testing';
import type { Broker } from '../../port.ts';
import { chance, conform, realTime } from '../real-time.ts';
import type { BrokerCase } from '../index.ts';
import { type PostgresBrokerOptions, connectPostgresBroker } from '../../postgres/index.ts';

/** Brokers in one database, in real time: the queue's is the server's. */
export class PostgresHarness {
  readonly warnings: string[] = [];
  readonly #options: Partial<PostgresBrokerOptions> & { readonly url: string };
  readonly #opened: Broker[] = [];

  constructor(options: Partial<PostgresBrokerOptions> & { readonly url: string }) {
    this.#options = options;
  }

  open = async (options: Partial<PostgresBrokerOptions> = {}): Promise<Broker> => {
    const warn = (message: string): void => void this.warnings.push(message);
    const parts = { clock: realTime, sleeper: realTime, random: chance, warn, caFileSetting: 'SPEC_CA_FILE' };
    const broker = closeAfterTest(await connectPostgresBroker({ ...parts, ...this.#options, ...options }));
    this.#opened.push(broker);
    return broker;
  };

  async close(): Promise<void> {
    await Promise.all(this.#opened.map((broker) => broker.close()));
  }
}

const TABLES = 'queue_queues, queue_batches, queue_consumers, queue_places, queue_dead_letters, queue_leases';

/** Runs a conformance case, and empties the tables with `query` after each run. */
export function conformInPostgres(
  one: BrokerCase,
  options: Pick<PostgresBrokerOptions, 'url' | 'duplicateWindowMs'>,
  query: (text: string) => Promise<unknown>,
): Promise<void> {
  return conform(one, () => {
    const harness = new PostgresHarness(options);
    const end = async () => {
      await harness.close();
      await query(`TRUNCATE ${TABLES}`);
    };
    return { open: harness.open, end };
  });
}
