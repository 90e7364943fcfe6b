import { consume, type ConsumeOptions as ExactOptions } from '../consume.ts';
import { type ConnectOptions, Service } from '../service.ts';
import { type Page, plainPage } from './page.ts';
import { RelayClient } from './relay.ts';
import { bigintOf, only } from './values.ts';

export type ConsumeOptions = ExactOptions<number>;

/** Like `connectRelay`, with `consume`. It is an export of its own, so that bundles without it lack its code. */
export const connectConsumer = (options: ConnectOptions): ConsumerClient => new ConsumerClient(options);

export class ConsumerClient extends RelayClient {
  readonly #service: Service;

  constructor(options: ConnectOptions) {
    super(options);
    this.#service = new Service(options);
  }

  /**
   * Calls the handler with each page after the consumer's cursor, and commits the page when the handler has resolved.
   * So every op is handled at least once. Of several workers one has the lease, and the others wait. When `signal`
   * aborts, it finishes the current page and resolves. Rejects with what the handler throws, or with a ServiceError.
   */
  async consume(
    stream: string,
    name: string,
    handler: (page: Page, stream: string) => unknown,
    options: ConsumeOptions = {},
  ): Promise<void> {
    if (typeof handler !== 'function') throw new TypeError('handler must be a function');
    const { from, ...rest } = only(options, 'from leaseSecs share limit waitSecs signal');
    const start = from === undefined ? {} : { from: from === 'head' ? from : bigintOf('from', from) };
    return consume(this.#service, stream, name, (page, source) => handler(plainPage(page), source), {
      ...rest,
      ...start,
    });
  }
}
