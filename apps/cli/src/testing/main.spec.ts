import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

test('a command that a test runs in its own process ignores the .env of the folder in which the test began', async () => {
  const checkout = process.cwd();
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-env-'));
  writeFileSync(path.join(folder, '.env'), 'TIDEMARK_CONTEXT=live\n');
  process.chdir(folder);
  try {
    const { printedBy } = await import('./printed.ts');
    expect(await printedBy(['token', '--name', 'a', '--streams', 's'])).toMatchObject({ code: 0 });
    expect(process.env.TIDEMARK_CONTEXT).toBeUndefined();
  } finally {
    process.chdir(checkout);
    rmSync(folder, { recursive: true });
  }
});
