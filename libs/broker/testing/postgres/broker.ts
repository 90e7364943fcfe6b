import { closeAfterTest } from '@tidemark/driver/postgres/testing';
import type { Broker } from '../../port.ts';
import { chance, realTime } from '../real-time.ts';
import type { BrokerCase, BrokerHarness } from '../index.ts';
import { type PostgresBrokerOptions, type PostgresQueues, connectPostgresBroker } from '../../postgres/index.ts';

/** Brokers in one database, in real time: the queue's is the server's. */
export class PostgresHarness implements BrokerHarness {
  readonly isRealTime = true;
  readonly warnings: string[] = [];
  readonly #options: Partial<PostgresBrokerOptions> & { readonly url: string };
  readonly #opened: Broker[] = [];

  constructor(options: Partial<PostgresBrokerOptions> & { readonly url: string }) {
    this.#options = options;
  }

  open = async (options: Partial<PostgresBrokerOptions> = {}): Promise<PostgresQueues> => {
    const warn = (message: string): void => void this.warnings.push(message);
    const dependencies = { clock: realTime, sleeper: realTime, random: chance, warn, caFileSetting: 'SPEC_CA_FILE' };
    const broker = closeAfterTest(await connectPostgresBroker({ ...dependencies, ...this.#options, ...options }));
    this.#opened.push(broker);
    return broker;
  };

  pass(ms: number): Promise<void> {
    return realTime.sleep(ms);
  }

  async close(): Promise<void> {
    await Promise.all(this.#opened.map((broker) => broker.close()));
  }
}

const TABLES = 'queue_queues, queue_batches, queue_consumers, queue_places, queue_dead_letters, queue_leases';

/** Runs a conformance case, and then empties the tables with `query`. */
export async function conformInPostgres(
  { run }: Pick<BrokerCase, 'run'>,
  url: string,
  query: (text: string) => Promise<unknown>,
  adapt: (broker: PostgresQueues) => Broker = (broker) => broker,
): Promise<void> {
  const harness = new PostgresHarness({ url });
  try {
    await run({ isRealTime: true, pass: harness.pass, open: (options) => harness.open(options).then(adapt) });
  } finally {
    await harness.close();
    await query(`TRUNCATE ${TABLES}`);
  }
}
