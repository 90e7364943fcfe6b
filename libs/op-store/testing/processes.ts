/** Child processes that share a store and are killed by tests. */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { SeededRandom } from '@tidemark/kernel/testing';
import type { OpStore } from '../index.ts';
import { anOp } from './index.ts';

/** A store that child processes open. */
export interface SharedStore {
  /** Source text that opens `stores` from `place`, `clock`, `random` and `sleeper`. */
  readonly script: string;
  /** The file or URL. */
  readonly place: string;
  open(): Promise<{ readonly opStore: OpStore }>;
}

/**
 * Begins every child's script. Defines `stores`, `name` and `say`, which writes a line to stdout synchronously, also to
 * a full pipe.
 */
const prelude = ({ script }: SharedStore) => `
  import { writeSync } from 'node:fs';
  import { setTimeout } from 'node:timers/promises';
  import { anOp } from './index.ts';
  const [place, name] = process.argv.slice(1);
  const clock = { now: () => Date.now(), monotonic: () => performance.now() };
  const random = { bytes: (n) => crypto.getRandomValues(new Uint8Array(n)), fraction: () => Math.random() };
  const sleeper = { sleep: (ms) => setTimeout(Math.max(0, ms)) };
  ${script}
  const say = (...words) => {
    let left = Buffer.from(words.join(' ') + '\\n');
    while (left.length > 0)
      try {
        left = left.subarray(writeSync(1, left));
      } catch ({ code }) {
        if (code !== 'EAGAIN') throw code;
      }
  };
`;

/**
 * Four writers on each of two streams, without end. Prints each answered push with its seqs. With `mayFail`, failed
 * pushes are retried.
 */
const writeForEver = (pauseMs: number, mayFail = false) => `
  for (const stream of ['s', 't'])
    for (const writer of [1, 2, 3, 4])
      void (async () => {
        for (let i = 0; ; i++) {
          const ops = Array.from({ length: 1 + (i % 3) }, (_, k) =>
            anOp({ opId: [name, writer, i, k].join('-'), value: 'v'.repeat(i % 900) }));
          let outcomes;
          while (outcomes === undefined)
            try {
              outcomes = await stores.opStore.append(stream, ops);
            } catch (fault) {
              if (!${mayFail}) throw fault;
              await setTimeout(20);
            }
          say(stream, ...ops.map(({ opId }, k) => opId + '=' + outcomes[k].seq));
          if (${pauseMs} > 0) await setTimeout(${pauseMs});
        }
      })();`;

export type Child = ChildProcessByStdio<null, Readable, null>;

export function startNode(store: SharedStore, script: string, name: string, under: readonly string[] = []): Child {
  const options = ['--input-type=module', '--eval', prelude(store) + script];
  const [command = '', ...args] = [...under, process.execPath, ...options, store.place, name];
  return spawn(command, args, { cwd: __dirname, stdio: ['ignore', 'pipe', 'inherit'] });
}

/** The words of every line that the child prints until it ends. */
export async function linesOf(child: Child, onLine: (count: number) => void = () => {}): Promise<string[][]> {
  const lines: string[][] = [];
  const ended = once(child, 'exit');
  for await (const line of createInterface(child.stdout)) onLine(lines.push(line.split(' ')));
  await ended;
  return lines;
}

/** Acknowledged op ids with their seqs, by stream. */
export class AcknowledgedOps {
  readonly #streams = new Map<string, CheckedOps>();
  #count = 0;

  get count(): number {
    return this.#count;
  }

  add([stream = '', ...pairs]: readonly string[]): void {
    const ops = this.#streams.get(stream) ?? new CheckedOps(stream);
    this.#streams.set(stream, ops);
    for (const pair of pairs) {
      const [opId = '', seq = ''] = pair.split('=');
      ops.seqs.set(opId, BigInt(seq));
      this.#count++;
    }
  }

  /**
   * Checks that every acknowledged op is stored at its seq, that seqs are dense, and that a repeat of the latest ops
   * gets the same seqs. Reads only what is new since the last call, unless `all` is set.
   */
  async verify(store: SharedStore, all = false): Promise<void> {
    const { opStore } = await store.open();
    for (const ops of this.#streams.values()) await ops.verify(opStore, all);
    await opStore.close();
  }
}

class CheckedOps {
  readonly seqs = new Map<string, bigint>();
  readonly #stream: string;
  /** Everything up to this seq, and this many acknowledged ops, has been checked. */
  #upTo = 0n;
  #checked = 0;

  constructor(stream: string) {
    this.#stream = stream;
  }

  async verify(opStore: OpStore, all: boolean): Promise<void> {
    if (all) [this.#upTo, this.#checked] = [0n, 0];
    const stored = await this.#read(opStore);
    const acknowledged = [...this.seqs].slice(this.#checked);
    expect(acknowledged.filter(([opId, seq]) => stored.get(opId) !== seq)).toEqual([]);
    const latest = acknowledged.slice(-1000).map(([opId]) => opId);
    const again = await opStore.append(
      this.#stream,
      latest.map((opId) => anOp({ opId })),
    );
    expect(again).toEqual(latest.map((opId) => ({ kind: 'existing', seq: this.seqs.get(opId) })));
    this.#checked = this.seqs.size;
  }

  /** Seqs of the ops that have not been checked, by op id. */
  async #read(opStore: OpStore): Promise<Map<string, bigint>> {
    const stored = new Map<string, bigint>();
    for (;;) {
      const { ops, next } = await opStore.read(this.#stream, this.#upTo, 1000);
      if (ops.length === 0) return stored;
      expect(ops.map(({ seq }) => seq)).toEqual(ops.map((_, i) => this.#upTo + BigInt(i + 1)));
      for (const { seq, op } of ops) stored.set(op.opId, seq);
      this.#upTo = next;
    }
  }
}

/** Starts and kills a writing process this many times, each after a random number of answers. */
export async function killWriters(store: SharedStore, kills: number, acknowledged: AcknowledgedOps): Promise<void> {
  const random = new SeededRandom(6);
  for (let kill = 0; kill < kills; kill++) {
    const writer = startNode(store, writeForEver(0), `life-${kill}`);
    const fatal = 1 + Math.floor(random.fraction() * 80);
    for (const line of await linesOf(writer, (count) => count === fatal && writer.kill('SIGKILL')))
      acknowledged.add(line);
    await acknowledged.verify(store);
  }
  await acknowledged.verify(store, true);
}

export interface Beside {
  /** Resolves when this many pushes have been answered in all. */
  answers(count: number): Promise<void>;
  /** Kills it. */
  stop(): Promise<void>;
}

/** Writes to the same streams in the background, with pauses and retries, until it is stopped. */
export function writeBeside(store: SharedStore, acknowledged: AcknowledgedOps, name = 'beside'): Beside {
  const child = startNode(store, writeForEver(100, true), name);
  let [count, heard] = [0, () => {}];
  child.once('exit', () => heard());
  const lines = linesOf(child, (lines) => {
    count = lines;
    heard();
  });
  return {
    async answers(wanted) {
      while (count < wanted) {
        if (child.exitCode !== null) throw new Error(`${name} has ended with ${child.exitCode}`);
        await new Promise<void>((resolve) => (heard = resolve));
      }
    },
    async stop() {
      child.kill('SIGKILL');
      for (const line of await lines) acknowledged.add(line);
    },
  };
}
