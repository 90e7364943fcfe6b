import { execFileSync } from 'node:child_process';
import { root } from '@tidemark/tools-e2e/deployment';

test('--help describes a benchmark that has no help of its own, and does not run it', () => {
  const args = ['tools/launcher/bench.mjs', 'invoices', '--help'];
  const output = execFileSync(process.execPath, args, { cwd: root, encoding: 'utf8' });
  expect(output).toMatch(/^The time and memory of `tidemark invoice`.*\n {2}hourly .* with the total\.\n$/s);
});
