import type { ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { RESULT_PREFIX, type CommandResults } from './client.ts';
import type { Cluster } from './cluster.ts';

/** The client inside the cluster, spoken to through `kubectl exec`. */
export class RemoteClient {
  readonly #child: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  readonly #say: (line: string) => void;

  constructor(cluster: Cluster, settings: Readonly<Record<string, string>>, say: (line: string) => void) {
    const env = Object.entries(settings).map(([name, value]) => `process.env.${name}=${JSON.stringify(value)};`);
    const start = `${env.join('')}import('/program/client.mjs')`;
    this.#child = cluster.start('client', 'node', '--enable-source-maps', '--eval', start);
    this.#child.on('error', () => {});
    this.#child.stdin?.on('error', () => {});
    if (this.#child.stdout === null) throw new Error('kubectl has no output');
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    this.#say = say;
  }

  async ask<K extends keyof CommandResults>(what: K): Promise<CommandResults[K]> {
    this.#child.stdin?.write(`${what}\n`);
    for (;;) {
      const { value, done } = await this.#lines.next();
      if (done === true) throw new Error(`the client in the cluster ended before it answered ${what}`);
      if (value.startsWith(RESULT_PREFIX)) return JSON.parse(value.slice(RESULT_PREFIX.length)) as CommandResults[K];
      if (value !== '') this.#say(`  ${value}`);
    }
  }

  end(): void {
    this.#child.stdin?.end();
  }
}
