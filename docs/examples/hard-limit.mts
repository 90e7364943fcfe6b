// Prepaid credits that cannot be overdrawn, for "Check a limit" in docs/billing.md.
import type { Change, Projection } from 'tidemark/projection';

/** `cents` is positive for a top-up, and negative for a request. */
type Entry = { event_id: string; customer: string; cents: number };
type Account = { cents: number; request: string; served: boolean };

const account: Projection<Account, Entry> = {
  kind: 'account',
  table: 'credits',
  key: ({ data }) => data.customer,
  fold(state, { data }) {
    const cents = state?.cents ?? 0;
    const served = cents + data.cents >= 0;
    // A follower gets only the states, so the state names its last event.
    return { cents: served ? cents + data.cents : cents, request: data.event_id, served };
  },
};

const verdict: Projection<{ served: boolean }, Change<Account>> = {
  kind: 'verdict',
  from: 'account',
  key: ({ data }) => `${data.key}/${data.after!.request}`,
  fold: (_state, { data }) => ({ served: data.after!.served }),
};

export default { projections: [account, verdict] };
