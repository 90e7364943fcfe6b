import { anOp } from '@tidemark/op-store/testing';
import type { Op } from '@tidemark/wire';

let made = 0;

/** About 300 bytes each as JSON, with ids as long as real ones. */
export function freshOps(n: number): Op[] {
  return Array.from({ length: n }, () =>
    anOp({
      opId: `01JB2Q6T5V${String(made++).padStart(16, '0')}`,
      site: 7_203_685_477_580_712_345n,
      value: 'v'.repeat(60),
    }),
  );
}
