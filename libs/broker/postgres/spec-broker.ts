import { closeAfterTest } from '@tidemark/driver/postgres/testing';
import type { Broker } from '../port.ts';
import { chance, realTime } from '../spec-real-time.ts';
import { type PostgresBrokerOptions, connectPostgresBroker } from './index.ts';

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
