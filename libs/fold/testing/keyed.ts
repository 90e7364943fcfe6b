import { writeLayout } from '@tidemark/op-store/testing';
import { layoutName, memberField } from '@tidemark/wire';
import { homeOf } from '@tidemark/wire/partition-keys';
import { EmitRig } from './emit.ts';
import { type Entry, STREAM } from './projections.ts';
import { anEvent } from './rig.ts';

export const PARTITIONS = 5;

/** The table `events` with the partition key `account`. */
export class KeyedRig extends EmitRig {
  #sent = 0;

  static async create(): Promise<KeyedRig> {
    const rig = new KeyedRig();
    await writeLayout(rig.opStore, STREAM, PARTITIONS);
    await rig.announce(layoutName(STREAM));
    return rig;
  }

  override setFile(stream: string, members: object = {}): void {
    super.setFile(stream, { partitionKey: memberField('account'), ...members });
  }

  override async post(entries: string): Promise<void> {
    for (const [account, add] of entries.split(' ')) await this.postEntry({ account: account!, add: add! });
  }

  /** Stores the event as ingest and relay would. */
  async postEntry(entry: Entry, key: string = entry.account!): Promise<void> {
    const id = JSON.stringify([key, `e${++this.#sent}`]);
    const stream = homeOf(STREAM, key, PARTITIONS);
    const wallClock = new Date(this.time.now()).toISOString();
    await this.append(stream, anEvent(id, this.#sent, { value: JSON.stringify(entry), wallClock }));
    await this.announce(stream);
  }
}
