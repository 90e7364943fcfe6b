import type { Clock, Sleeper } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { connectSqlite } from '@tidemark/op-store/sqlite';
import { freshOps } from '../postgres/writers.ts';
import { RawFile } from './raw-file.ts';

/** As `freshOps` makes them, and as UUIDs of version 4 and the ids of events are. */
const IDS = {
  counted: `printf('01JB2Q6T5U%016d', n)`,
  random: 'lower(hex(randomblob(16)))',
};
type IdKind = keyof typeof IDS;

/** A file with many ops in 's', burned seqs in 'gap' between two, and none in 'dense'. */
export class GrownFile {
  readonly opStore: OpStore;
  readonly #raw: RawFile;

  private constructor(opStore: OpStore, raw: RawFile) {
    this.opStore = opStore;
    this.#raw = raw;
  }

  static async make(
    size: number,
    burned: number,
    time: { clock: Clock; sleeper: Sleeper },
    ids: IdKind,
  ): Promise<GrownFile> {
    const raw = await RawFile.make();
    raw.generate('s', size, IDS[ids]);
    raw.append('gap', 1n, freshOps(1));
    raw.append('gap', BigInt(burned + 2), freshOps(1));
    raw.append('dense', 1n, freshOps(2));
    return new GrownFile((await connectSqlite({ file: raw.file, ...time })).opStore, raw);
  }

  async remove(): Promise<void> {
    await this.opStore.close();
    this.#raw.remove();
  }
}
