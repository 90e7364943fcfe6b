// The projection of order-module.ts, with a schema for its events. The benchmark bundles it with zod.
import { z } from 'zod';
import plain, { fold, type OrderEvent, type OrderState } from './order-module.ts';

const order = z.string();
const EVENT = z.discriminatedUnion('type', [
  z.object({ type: z.literal('placed'), order, customer: z.string() }),
  z.object({
    type: z.literal('added'),
    order,
    sku: z.string(),
    quantity: z.number().int(),
    cents: z.union([z.number(), z.bigint()]),
  }),
  z.object({ type: z.enum(['paid', 'shipped', 'cancelled']), order }),
]);

const checkedFold = (state: OrderState | null, { data }: { readonly data: OrderEvent }): OrderState | null =>
  fold(state, { data: EVENT.parse(data) });

export default { projections: [{ ...plain.projections[0], fold: checkedFold }] };
