import { tmpdir } from 'node:os';
import { inGitCheckout } from './git-checkout.ts';
import { OwnFolder } from './own-folder.ts';
import { run } from './programs.ts';
import { LAST_RELEASE, requireRelease } from './releases.ts';

test('a repository without a released commit is told how to get it', async () => {
  if (!inGitCheckout('a repository without a released commit')) return;
  const folder = await OwnFolder.make(tmpdir(), 'shallow');
  try {
    await run('git', ['init', folder.path]);
    await expect(requireRelease(LAST_RELEASE, folder.path)).rejects.toThrow(
      new RegExp(`${LAST_RELEASE} is not in the history.*git fetch --unshallow`),
    );
  } finally {
    await folder.remove();
  }
});
