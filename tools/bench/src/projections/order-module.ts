// The projection that every system runs. The fold-worker loads this file, and the Emmett server calls its fold.

export interface OrderState {
  readonly status: 'open' | 'paid' | 'shipped' | 'cancelled';
  readonly customer: string;
  readonly cents: bigint | number | string;
  readonly items: Readonly<Record<string, number>>;
}

export type OrderEvent = { readonly order: string } & (
  | { readonly type: 'placed'; readonly customer: string }
  | { readonly type: 'added'; readonly sku: string; readonly quantity: number; readonly cents: OrderState['cents'] }
  | { readonly type: 'paid' | 'shipped' | 'cancelled' }
);

export const TABLE = 'order_events';
export const KIND = 'order';

export function fold(state: OrderState | null, { data }: { readonly data: OrderEvent }): OrderState | null {
  if (data.type === 'placed') return state ?? { status: 'open', customer: data.customer, cents: 0, items: {} };
  if (state === null) return null;
  switch (data.type) {
    case 'added': {
      const items = { ...state.items, [data.sku]: (state.items[data.sku] ?? 0) + data.quantity };
      return { ...state, items, cents: BigInt(state.cents) + BigInt(data.cents) };
    }
    case 'paid':
      return state.status === 'open' ? { ...state, status: 'paid' } : state;
    case 'shipped':
      return state.status === 'paid' ? { ...state, status: 'shipped' } : state;
    case 'cancelled':
      return state.status === 'shipped' ? state : { ...state, status: 'cancelled' };
  }
}

const key = ({ data }: { readonly data: OrderEvent }): string => data.order;

export default { projections: [{ kind: KIND, table: TABLE, revision: 1, key, fold }] };
