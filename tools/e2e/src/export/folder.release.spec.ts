/** An exported folder through a restore and retention. folder.all.spec.ts has the kills. */
import { cases, useFolder } from './folder-site.ts';

jest.setTimeout(300_000);
useFolder();

test('EXP-4: after a restore the files stay until a rewind, and seqs are right across the jump', () => cases.restore());
test('EXP-7: a hold keeps ops for the export, and deleted ones fail it unless they are skipped', () =>
  cases.retention());
