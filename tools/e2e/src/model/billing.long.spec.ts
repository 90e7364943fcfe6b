import { runModel } from './run-model.ts';

test.each([
  { first: 7, seeds: 10, steps: 30 },
  { first: 17, seeds: 30, steps: 16 },
  { first: 110_502_223, seeds: 1, steps: 30 },
  { first: 112_170_030, seeds: 1, steps: 30 },
])(
  'INV-1, INV-3: usage that got a 200 is billed once, or fails an invoice, in $seeds sequences of up to $steps actions',
  async ({ first, seeds, steps }) => {
    const output = await runModel('--billing', `--seed=${first}`, `--seeds=${seeds}`, `--steps=${steps}`);
    expect(output).toContain(`${seeds} passed, 0 failed`);
  },
  3_600_000,
);
