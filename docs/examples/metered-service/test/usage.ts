import { connectFold, type QueryRow } from 'tidemark/client';

/** Reads a customer's total, with every event that ingest has acknowledged. */
export async function readUsage(customer: string): Promise<readonly QueryRow[]> {
  // The relay responds as soon as the queued events are in the log.
  const intake = await fetch(`${process.env.METER_RELAY_URL}/v1/intake?wait=30`);
  expect(await intake.json()).toMatchObject({ pending: 0 });

  // The fold-worker responds as soon as the total has all of the log.
  const fold = connectFold({ url: process.env.METER_FOLD_URL as string });
  const usage = await fold.query('0.requests', 'usage', { by: ['customer'], where: { customer }, minSeq: 'head' });
  expect(usage.warning).toBeUndefined();
  return usage.rows;
}
