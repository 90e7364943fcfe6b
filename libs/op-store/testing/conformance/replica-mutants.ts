import { compareUtf8 } from '@tidemark/kernel';
import { type Announcement, prefixCandidates } from '@tidemark/wire';
import { type MemoryClaims, MemoryPrefixRegistry, MemoryPresenceBoard, type MemoryRows } from '../memory.ts';
import type { PresentMachine, PresentMachines, Registration } from '../../port.ts';
import type { PrefixRegistryHarness, PresenceBoardHarness } from './harness.ts';

export function memoryPrefixRegistry(
  Handle: new (claims: MemoryClaims) => MemoryPrefixRegistry = MemoryPrefixRegistry,
): PrefixRegistryHarness {
  const claims: MemoryClaims = new Map();
  return { open: async () => new Handle(claims) };
}

export function memoryPresenceBoard(
  Handle: new (rows: MemoryRows) => MemoryPresenceBoard = MemoryPresenceBoard,
): PresenceBoardHarness {
  const rows: MemoryRows = new Map();
  return { open: async () => new Handle(rows) };
}

/** Broken registries by the name in a case's `kills`. */
export const prefixRegistryMutants: Readonly<Record<string, new (claims: MemoryClaims) => MemoryPrefixRegistry>> = {
  'starts-at-the-second-candidate': class extends MemoryPrefixRegistry {
    protected override firstFreeCandidate(stream: string, replicaUuid: string): string {
      const first = super.firstFreeCandidate(stream, replicaUuid);
      return first === prefixCandidates(replicaUuid)(0) ? prefixCandidates(replicaUuid)(1) : first;
    }
  },
  'tries-one-candidate': class extends MemoryPrefixRegistry {
    protected override firstFreeCandidate(_stream: string, replicaUuid: string): string {
      return prefixCandidates(replicaUuid)(0);
    }
  },
  'claims-again-on-a-repeat': class extends MemoryPrefixRegistry {
    override async register(stream: string, prefix: string, replicaUuid: string): Promise<Registration> {
      const owned = this.claimsOf(stream).prefixes.get(replicaUuid);
      if (owned !== prefix && !this.isFree(stream, prefix)) this.claimsOf(stream).prefixes.delete(replicaUuid);
      return super.register(stream, prefix, replicaUuid);
    }
  },
  'gives-a-second-prefix': class extends MemoryPrefixRegistry {
    override async register(stream: string, prefix: string, replicaUuid: string): Promise<Registration> {
      if (this.isFree(stream, prefix)) this.claimsOf(stream).prefixes.delete(replicaUuid);
      return super.register(stream, prefix, replicaUuid);
    }
  },
  'holds-one-space-for-all-streams': class extends MemoryPrefixRegistry {
    override async register(_stream: string, prefix: string, replicaUuid: string): Promise<Registration> {
      return super.register('', prefix, replicaUuid);
    }
  },
  'cuts-a-long-uuid': class extends MemoryPrefixRegistry {
    override async register(stream: string, prefix: string, replicaUuid: string): Promise<Registration> {
      return super.register(stream, prefix, replicaUuid.slice(0, 255));
    }
  },
  'looks-before-it-claims': class extends MemoryPrefixRegistry {
    override async register(stream: string, prefix: string, replicaUuid: string): Promise<Registration> {
      const free = this.isFree(stream, prefix);
      await Promise.resolve();
      if (!free || this.claimsOf(stream).prefixes.has(replicaUuid)) return super.register(stream, prefix, replicaUuid);
      this.claim(stream, prefix, replicaUuid);
      return { outcome: 'registered' };
    }
  },
  'loses-against-itself': class extends MemoryPrefixRegistry {
    override async register(stream: string, prefix: string, replicaUuid: string): Promise<Registration> {
      const known = this.claimsOf(stream).prefixes.has(replicaUuid);
      await Promise.resolve();
      if (known || !this.claimsOf(stream).prefixes.has(replicaUuid)) return super.register(stream, prefix, replicaUuid);
      return { outcome: 'reassigned', newPrefix: this.firstFreeCandidate(stream, replicaUuid) };
    }
  },
  'forgets-on-open': class extends MemoryPrefixRegistry {
    constructor(claims: MemoryClaims) {
      claims.clear();
      super(claims);
    }
  },
};

/** A board that keeps another row than was announced. */
abstract class Keeping extends MemoryPresenceBoard {
  override async announce(
    stream: string,
    hello: Announcement,
    nowSecs: bigint,
    forgetBeforeSecs: bigint,
  ): Promise<void> {
    const before = this.rows.get(stream)?.get(hello.machineId);
    const { lastSeenSecs, ...kept } = this.keep({ ...hello, lastSeenSecs: nowSecs }, before);
    await super.announce(stream, kept, lastSeenSecs, forgetBeforeSecs);
  }

  protected abstract keep(row: PresentMachine, before: PresentMachine | undefined): PresentMachine;
}

/** Broken boards by the name in a case's `kills`. */
export const presenceBoardMutants: Readonly<Record<string, new (rows: MemoryRows) => MemoryPresenceBoard>> = {
  'sorts-ids-without-case': class extends MemoryPresenceBoard {
    override async machines(stream: string, seenSinceSecs: bigint, limit: number): Promise<PresentMachines> {
      const page = await super.machines(stream, seenSinceSecs, limit);
      return { ...page, machines: [...page.machines].sort(withoutCase) };
    }
  },
  'cuts-a-long-name': class extends Keeping {
    protected keep(row: PresentMachine): PresentMachine {
      return { ...row, name: row.name.slice(0, 32) };
    }
  },
  'never-marks-truncated': class extends MemoryPresenceBoard {
    override async machines(stream: string, seenSinceSecs: bigint, limit: number): Promise<PresentMachines> {
      return { ...(await super.machines(stream, seenSinceSecs, limit)), truncated: false };
    }
  },
  'marks-truncated-at-the-limit': class extends MemoryPresenceBoard {
    override async machines(stream: string, seenSinceSecs: bigint, limit: number): Promise<PresentMachines> {
      const page = await super.machines(stream, seenSinceSecs, limit);
      return { ...page, truncated: page.machines.length === limit };
    }
  },
  'leaves-out-the-first-second': class extends MemoryPresenceBoard {
    override async machines(stream: string, seenSinceSecs: bigint, limit: number): Promise<PresentMachines> {
      return super.machines(stream, seenSinceSecs + 1n, limit);
    }
  },
  'keeps-the-first-name': class extends Keeping {
    protected keep(row: PresentMachine, before?: PresentMachine): PresentMachine {
      return { ...row, name: before?.name ?? row.name };
    }
  },
  'keeps-the-later-time': class extends Keeping {
    protected keep(row: PresentMachine, before?: PresentMachine): PresentMachine {
      return before !== undefined && before.lastSeenSecs > row.lastSeenSecs
        ? { ...row, lastSeenSecs: before.lastSeenSecs }
        : row;
    }
  },
  'never-clears': class extends MemoryPresenceBoard {
    override async clear(): Promise<void> {}
  },
  'never-forgets': class extends MemoryPresenceBoard {
    override async announce(stream: string, hello: Announcement, nowSecs: bigint): Promise<void> {
      await super.announce(stream, hello, nowSecs, 0n);
    }
  },
  'forgets-in-every-stream': class extends MemoryPresenceBoard {
    override async announce(
      stream: string,
      hello: Announcement,
      nowSecs: bigint,
      forgetBeforeSecs: bigint,
    ): Promise<void> {
      for (const other of this.rows.keys()) {
        await super.announce(other, hello, nowSecs, forgetBeforeSecs);
        if (other !== stream) this.rows.get(other)?.delete(hello.machineId);
      }
      await super.announce(stream, hello, nowSecs, forgetBeforeSecs);
    }
  },
  'shows-another-board-for-an-unknown-stream': class extends MemoryPresenceBoard {
    override async machines(stream: string, seenSinceSecs: bigint, limit: number): Promise<PresentMachines> {
      const [any = ''] = this.rows.keys();
      return super.machines(this.rows.has(stream) ? stream : any, seenSinceSecs, limit);
    }
  },
  'forgets-on-open': class extends MemoryPresenceBoard {
    constructor(rows: MemoryRows) {
      rows.clear();
      super(rows);
    }
  },
};

function withoutCase(a: PresentMachine, b: PresentMachine): number {
  if (a.lastSeenSecs !== b.lastSeenSecs) return a.lastSeenSecs < b.lastSeenSecs ? 1 : -1;
  return compareUtf8(a.machineId.toLowerCase(), b.machineId.toLowerCase());
}
