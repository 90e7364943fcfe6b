import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fetchPrograms } from './fetch.ts';

test('a failed download is named with its program and its cause, and the other programs are still tried', async () => {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-fetch-'));
  const program = (name: string, text: string) =>
    writeFileSync(path.join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  try {
    program('micromamba', 'echo the mirror is away >&2; exit 1');
    program('promtool', 'exit 0');
    const missing = await fetchPrograms(['rest'], { PATH: folder, TIDEMARK_CACHE: path.join(folder, 'cache') });
    expect(missing).toContainEqual(expect.stringMatching(/^helm: .* could not be installed: .*the mirror is away$/));
    expect(missing).toContainEqual(expect.stringMatching(/^kubectl: .*the mirror is away$/));
    expect(missing).toContainEqual(expect.stringMatching(/^nats-server: .*there is no apt-get/));
    expect(missing.join()).not.toContain('promtool');
    const withoutCache = await fetchPrograms(['rest'], { PATH: folder, TIDEMARK_CACHE: '/dev/null/cache' });
    expect(withoutCache).toContainEqual(expect.stringMatching(/^helm: .*set TIDEMARK_CACHE$/));
  } finally {
    rmSync(folder, { recursive: true });
  }
});
