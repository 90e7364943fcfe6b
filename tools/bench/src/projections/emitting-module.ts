// The projection of order-module.ts, with a record for every hundredth event that changes a state.
import module from './order-module.ts';

interface Changed {
  readonly seq: bigint;
  readonly data: { readonly key: string };
}

const emit = ({ seq, data }: Changed): object | null => (seq % 100n === 0n ? { order: data.key } : null);

export default { projections: module.projections.map((projection) => ({ ...projection, emit })) };
