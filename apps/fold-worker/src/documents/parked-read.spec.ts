import type { Reducer } from '@tidemark/fold';
import { STREAM, startFold } from '../testing/fold.ts';

const refusing: Reducer = { domain: 'event', revision: 1, reduce: () => ({ kind: 'refused', reason: 'no station' }) };

test.each(['', '&failed=skip'])('PRJ-3: a read that waits for a parked op is refused: min_op%s', async (skip) => {
  const fold = await startFold([refusing]);
  try {
    await fold.append('a');
    while (!(await fold.views.mark(STREAM))?.watermark.foldedThrough) await fold.worker.tick();
    const response = await fetch(`${fold.url}/v1/streams/${STREAM}/documents/rider?min_op=a-0${skip}`);
    expect([response.status, await response.text()]).toEqual([409, expect.stringMatching(/seq 1 .* no station/)]);
  } finally {
    await fold.close();
  }
});
