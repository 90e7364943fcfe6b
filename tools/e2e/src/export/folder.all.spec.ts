import { connectFolderArchive } from '@tidemark/archive/folder';
import { SeededRandom } from '@tidemark/kernel/testing';
import { ExactlyOnce } from './exactly-once.ts';
import { ExportSite } from './export-site.ts';

jest.setTimeout(300_000);

let at: ExportSite;
let cases: ExactlyOnce;
beforeEach(async () => {
  at = await ExportSite.start({ calls: {}, unheld: {} });
  cases = new ExactlyOnce(at, connectFolderArchive({ folder: at.path('lake'), random: new SeededRandom(1) }), 'lake');
});
afterEach(() => at.remove());

test('EXP-1, EXP-5: three exporters write each event once, through kills and an erasure', () =>
  cases.killsAndErasure());
test('EXP-4: after a restore the files stay until a rewind, and seqs are right across the jump', () => cases.restore());
test('EXP-7: a hold keeps ops for the export, and deleted ones fail it unless they are skipped', () =>
  cases.retention());
