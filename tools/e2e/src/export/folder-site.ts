import { connectFolderArchive } from '@tidemark/archive/folder';
import { SeededRandom } from '@tidemark/kernel/testing';
import { ExactlyOnce } from './exactly-once.ts';
import { ExportSite } from './export-site.ts';

let at: ExportSite;
export let cases: ExactlyOnce;

/** Gives each test its own services and a folder to export to. */
export function useFolder(): void {
  beforeEach(async () => {
    at = await ExportSite.start({ calls: {}, unheld: {} });
    cases = new ExactlyOnce(at, connectFolderArchive({ folder: at.path('lake'), random: new SeededRandom(1) }), 'lake');
  });
  afterEach(() => at.remove());
}
