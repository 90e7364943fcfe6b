import { setImmediate } from 'node:timers/promises';
import { ManualTime } from '@tidemark/kernel/testing';
import { Cpu } from '../load/cpu.ts';

/** A `Cpu` whose event loop goes on only when `step` lets it. */
export class ManualCpu {
  readonly time = new ManualTime();
  readonly counters = { connections: 0, cpuMs: 0, idleMs: 0 };
  readonly cpu = new Cpu(this.time, {
    serveOthers: () => new Promise((resolve) => this.#paused.push(resolve)),
    acceptedConnections: () => this.counters.connections,
    cpuMs: () => this.counters.cpuMs,
    idleMs: () => this.counters.idleMs,
  });
  readonly #paused: (() => void)[] = [];

  /** Ends each call of `serveOthers`, after so much time and so many accepted connections. */
  async step(ms: number, connections = 0): Promise<void> {
    this.time.advance(ms);
    this.counters.connections += connections;
    for (const resume of this.#paused.splice(0)) resume();
    await setImmediate();
  }
}
