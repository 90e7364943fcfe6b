import type { FoldHost } from './fold-host.ts';
import type { FoldWorld } from './fold-world.ts';
import { SOURCE, STAMP, versionsIn } from './sim-projections.ts';

const VERSIONS = 3;
const BETWEEN_HOSTS_MS = [0, 3000] as const;
const BETWEEN_READS_MS = [0, 400] as const;

/** Deploys versions of the module to the workers, and judges what their readers get meanwhile (PRJ-4, FLD-12). */
export class Rollouts {
  /** That of the latest rollout. */
  version = 0;
  readonly #fold: FoldWorld;
  readonly #restart: (host: FoldHost) => void;
  #rollouts = 0;
  /** The streams whose stamps were last read complete, and by the latest version. */
  readonly #stamped = new Set<string>();

  constructor(fold: FoldWorld, restart: (host: FoldHost) => void) {
    this.#fold = fold;
    this.#restart = restart;
    if (fold.plan.editMs < Infinity) this.#readOn();
  }

  /** Cancels the last rollout, and gives any version to some workers, one after the other. */
  begin(): void {
    const { hosts, world } = this.#fold;
    const { choices } = world.scheduler;
    this.version = choices.pick(VERSIONS);
    this.#deploy(choices.pick(2) === 0 ? hosts : hosts.slice(choices.pick(hosts.length)));
  }

  /** Gives the latest version to all workers. */
  complete(): void {
    if (this.#fold.plan.editMs < Infinity) this.#deploy(this.#fold.hosts);
  }

  /** Says what the readers still lack, or returns null. */
  findLack(): string | null {
    const { plan, judge } = this.#fold;
    const stream = judge.streams.find((name) => !this.#stamped.has(name));
    if (plan.editMs === Infinity || stream === undefined) return null;
    return `${stream} never gets all stamps of version ${this.version}`;
  }

  #deploy(hosts: readonly FoldHost[]): void {
    const { scheduler } = this.#fold.world;
    const rollout = ++this.#rollouts;
    this.#stamped.clear();
    let atMs = 0;
    for (const host of hosts) {
      atMs += scheduler.between(BETWEEN_HOSTS_MS);
      scheduler.wake(atMs, `${host.name} is to get version ${this.version}`, () => {
        if (rollout !== this.#rollouts || host.version === this.version) return;
        host.version = this.version;
        this.#restart(host);
      });
    }
  }

  #readOn(): void {
    const { hosts, plan, world } = this.#fold;
    const { scheduler } = world;
    const anyOf = <T>(items: readonly T[]): T => items[scheduler.choices.pick(items.length)]!;
    scheduler.wake(scheduler.between(BETWEEN_READS_MS), 'a client reads', () => {
      const [host, stream, kind] = [anyOf(hosts), anyOf(plan.streams), anyOf([SOURCE, STAMP])];
      if (host.isUp) void this.#read(host, stream, kind);
      this.#readOn();
    });
  }

  async #read(host: FoldHost, stream: string, kind: string): Promise<void> {
    const { judge } = this.#fold;
    const [own, before] = [host.runningVersion, judge.shownCode(stream)];
    const found = await host.readKind(stream, kind);
    if (found === null) return;
    const { text, warning } = found;
    const versions = versionsIn(text);
    const read = `a read of ${kind} in ${stream} from a worker with version ${own}`;
    if (versions.length > 1) judge.wrong(`PRJ-4: ${read} mixes the versions ${versions}`);
    // Documents that other code has brought during the read are not stale.
    if (versions.some((version) => version !== own) && warning === null && judge.shownCode(stream) === before)
      judge.wrong(`PRJ-4: ${read} has version ${versions} and no warning`);
    if (kind !== STAMP) return;
    const isComplete = (JSON.parse(text) as { documents: unknown[] }).documents.length === judge.rides(stream);
    if (isComplete && versions.every((version) => version === this.version)) this.#stamped.add(stream);
    else this.#stamped.delete(stream);
  }
}
