import { PushedChains } from '../dynamodb/pushed-chains.ts';

export interface LedgerCall {
  readonly customer: string;
  readonly cents: bigint;
  /** The record as it is posted. */
  readonly text: string;
}

const CUSTOMERS = 10;
const EVENT_BYTES = 300;

/** Makes the events, and keeps what the services have acknowledged. It knows nothing of their results. */
export class TrafficLedger {
  /** The month of all events. It has ended, so that it can be billed. */
  readonly month = new Date(Date.now() - 40 * 86_400_000).toISOString().slice(0, 7);
  readonly posted: LedgerCall[] = [];
  readonly pushed = new PushedChains();
  #made = 0;

  /** Each event has an amount of its own, so that a lost and a doubled event cannot cancel out. */
  makeCalls(length: number): LedgerCall[] {
    return Array.from({ length }, () => {
      const nth = ++this.#made;
      const id = String(nth).padStart(36, 'e');
      const customer = `c${nth % CUSTOMERS}`;
      const cents = BigInt(nth);
      const time = `${this.month}-17T12:00:00Z`;
      const fields = `"event_id":"${id}","customer":"${customer}","time":"${time}","amount":${formatCents(cents)}`;
      const padded = `{${fields},"text":"`.padEnd(EVENT_BYTES - 2, 'x');
      return { customer, cents, text: `${padded}"}` };
    });
  }

  /** Returns `customer,count,sum` for each customer, in the order of their names. */
  usage(): string[] {
    const rows = [...Map.groupBy(this.posted, ({ customer }) => customer)].map(([customer, calls]) => {
      const sum = calls.reduce((total, { cents }) => total + cents, 0n);
      return `${customer},${calls.length},${formatCents(sum)}`;
    });
    return rows.sort();
  }
}

const formatCents = (cents: bigint): string => `${cents / 100n}.${String(cents % 100n).padStart(2, '0')}`;
