// Prepaid credits, for "Tell a handler" in docs/projections.md.
import type { Projection } from 'tidemark/projection';

const LOW_CENTS = 1000;

const account: Projection<{ cents: number }, { customer: string; cents: number }> = {
  kind: 'account',
  table: 'credits',
  key: ({ data }) => data.customer,
  fold: (state, { data }) => ({ cents: (state?.cents ?? 0) + data.cents }),
  emit({ data: { key, before, after } }) {
    const [was, is] = [before?.cents ?? 0, after?.cents ?? 0];
    return was >= LOW_CENTS && is < LOW_CENTS ? { type: 'low', customer: key, cents: is } : null;
  },
};

export default { projections: [account] };
