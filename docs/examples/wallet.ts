import type { DomainProjection, Int64 } from 'tidemark/projection';

/** `op_type` "pay", `target_id` the payer, `field` the payee, `value` the amount in cents. Other ops move no money. */
const account: DomainProjection<{ balance: Int64 }, Int64> = {
  kind: 'account',
  domain: 'wallet',
  key({ op }) {
    const isPayment = op.opType === 'pay' && /^[1-9]\d*$/.test(op.value ?? '') && op.targetId !== op.field;
    return isPayment ? [op.targetId, op.field] : null;
  },
  fold(state, { op, data }, id) {
    const cents = id === op.field ? BigInt(data) : -BigInt(data);
    return { balance: BigInt(state?.balance ?? 0) + cents };
  },
};

export default { projections: [account] };
