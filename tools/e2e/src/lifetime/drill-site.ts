/** The installation of a drill: its services, a sender, a reader, and what each of them may expect after a restore. */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { SeededRandom } from '@tidemark/kernel/testing';
import { someOps } from '@tidemark/op-store/testing';
import { ask, pullAll, push } from '../testing/http.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { type Installation, start } from '../testing/lifetime-drill.ts';
import { newFolder } from '../testing/lifetime-places.ts';
import { operatorCommand, type Said } from '../testing/operator-command.ts';

type Service = Awaited<ReturnType<typeof start>>;

const STREAM = '0.events';
const ERASED = 'erased';
const POLL_MS = 50;
/** Between two records. */
const PACE_MS = 25;

export class Site {
  /** The settings of the next command or start. */
  env: NodeJS.ProcessEnv;
  readonly random: SeededRandom;
  /** What there is to restore from. `olderArchive` was copied too early, before the log. */
  readonly backup = path.join(newFolder(), 'backup');
  readonly olderArchive = path.join(newFolder(), 'archive');
  readonly #installation: Installation;
  #running: Service[] = [];
  /** Records are numbered. All below this one were acknowledged. */
  #sent = 0;
  #sentBeforeBackup = 0;
  #archived: readonly number[] = [];
  #cursor = 0;
  /** The settings of the database into which a dump was restored. */
  #restored: NodeJS.ProcessEnv | undefined;
  #mustEraseAgain = false;

  constructor(installation: Installation, random: SeededRandom) {
    this.#installation = installation;
    this.env = installation.env;
    this.random = random;
  }

  get data(): string {
    return this.env.TIDEMARK_DATA!;
  }

  get archive(): string {
    return fileURLToPath(this.#installation.env.TIDEMARK_ARCHIVE!);
  }

  get #hasArchive(): boolean {
    return this.#installation.env.TIDEMARK_ARCHIVE !== undefined;
  }

  get #relay(): Service {
    return this.#running[0]!;
  }

  tidemark(...args: string[]): Promise<Said> {
    return operatorCommand('tidemark', { ...process.env, ...this.env })(...args);
  }

  /** Or fails only to say that the erasure has to be repeated by hand. */
  async succeeds(...args: string[]): Promise<Said> {
    const said = await this.tidemark(...args);
    if (said.stderr.includes('erase it again')) this.#mustEraseAgain = true;
    else expect(said).toMatchObject({ code: 0 });
    return said;
  }

  /** Under load: makes the copies, erases a stream, goes on for a while, and kills all services. */
  async liveAndDie(copy: 'backup' | 'snapshot' | 'dump'): Promise<void> {
    await this.#start(['relay', 'ingest']);
    await push(this.#relay.url, ERASED, someOps(3, 'secret'));
    const load = this.#send(this.#running[1]!.url);
    await this.#goOn();
    if (this.#hasArchive) {
      await this.#snapshot(this.archive, this.olderArchive);
      await this.#goOn();
    }
    this.#running.push(await this.#folded());
    if (this.#hasArchive) await this.#removeFold();
    await this.#copy(copy);
    if (this.#hasArchive) await this.#erase();
    await this.#goOn();
    if (this.#hasArchive) this.#running.push(await this.#folded());
    this.#cursor = (await pullAll(this.#relay.url, STREAM)).cursor;
    await this.#kill();
    await load;
    this.env = { ...this.env, DATABASE_URL: (this.#restored ?? this.env).DATABASE_URL };
  }

  /** Until ingest is killed. */
  async #send(ingest: string): Promise<void> {
    try {
      for (; ; this.#sent++) await Promise.all([postEvent(ingest, this.#sent), setTimeout(PACE_MS)]);
    } catch (error) {
      // A refusal is a plain Error.
      if ((error as Error).name !== 'TypeError') throw error;
    }
  }

  /** Until some more records are in the archive, or without one in the log. */
  async #goOn(): Promise<void> {
    const wanted = this.#sent + 10 + Math.floor(40 * this.random.fraction());
    for (; ; await setTimeout(POLL_MS)) {
      const floor = await this.#floor();
      const { head } = await ask<{ head: number }>(`${this.#relay.url}/v1/streams/${STREAM}/head`);
      const through = this.#hasArchive ? floor : head;
      if (through === 0) continue;
      const last = await this.#records(through - 1);
      if (last[0]! < wanted) continue;
      if (this.#hasArchive) this.#archived = (await this.#records(0)).filter((n) => n <= last[0]!);
      return;
    }
  }

  async #floor(): Promise<number> {
    if (!this.#hasArchive) return 0;
    const { streams } = await ask<{ streams: { stream: string; floor: number }[] }>(
      `${this.#relay.url}/v1/log/readers`,
    );
    return streams.find(({ stream }) => stream === STREAM)?.floor ?? 0;
  }

  /** A fold-worker that has caught up. One that ran all the time would let retention cut only every 10 seconds. */
  async #folded(): Promise<Service> {
    const fold = await start('fold-worker', this.env);
    const { cursor } = await pullAll(this.#relay.url, STREAM);
    await ask(`${fold.url}/v1/streams/${STREAM}/watermark?min_seq=${cursor}&wait=50`);
    return fold;
  }

  async #removeFold(): Promise<void> {
    await this.#running.pop()!.close();
    const { status } = await fetch(`${this.#relay.url}/v1/log/folds/fold`, { method: 'DELETE' });
    expect([204, 404]).toContain(status);
  }

  /** The relay is away meanwhile, so that the copy has acknowledged records in its queue only. */
  async #copy(copy: 'backup' | 'snapshot' | 'dump'): Promise<void> {
    await this.#relay.service.stop();
    for (const queued = this.#sent + 4; this.#sent < queued;) await setTimeout(POLL_MS);
    this.#sentBeforeBackup = this.#sent;
    if (copy === 'backup') await this.succeeds('backup', this.backup);
    else if (copy === 'snapshot') await this.#snapshot(this.data, this.backup);
    else this.#restored = await this.#installation.copy(this.#relay.service);
    this.#running[0] = await start('relay', this.env);
  }

  async #snapshot(from: string, to: string): Promise<void> {
    for (const { service } of this.#running) service.kill('SIGSTOP');
    await promisify(execFile)('cp', ['-R', from, to]);
    for (const { service } of this.#running) service.kill('SIGCONT');
  }

  async #erase(): Promise<void> {
    const answer = await fetch(`${this.#relay.url}/v1/streams/${ERASED}`, { method: 'DELETE' });
    expect([answer.status, await answer.text()]).toEqual([200, expect.anything()]);
  }

  async #start(names: readonly ServiceName[] = ['relay', 'ingest', 'fold-worker']): Promise<void> {
    const started = await Promise.allSettled(names.map((name) => start(name, this.env)));
    this.#running = started.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    const refused = started.find((one) => one.status === 'rejected');
    if (refused === undefined) return;
    await this.stop();
    throw refused.reason;
  }

  /** Unlike a kill it leaves no lease to wait for. */
  async stop(): Promise<void> {
    await Promise.all(this.#running.splice(0).map(({ service }) => service.stop()));
  }

  async #kill(): Promise<void> {
    await Promise.all(this.#running.splice(0).map(({ close }) => close()));
  }

  /**
   * Starts the services, and lets the reader come back. Answers their refusal, or what `doctor` and the relay's log
   * warn of.
   */
  async tryToStart(): Promise<string> {
    try {
      await this.#start();
    } catch (refusal) {
      return String(refusal);
    }
    await (await fetch(`${this.#relay.url}/streams/${STREAM}/ops?since=${this.#cursor}`)).text();
    const { problems } = await ask<{ problems: string[] }>(`${this.#relay.url}/v1/log/retention`);
    return [...problems, ...this.#relay.service.warnings()].join('\n');
  }

  /** On the running relay, while new records arrive. */
  async recover(): Promise<void> {
    const posts = [-101, -102, -103].map((n) => postEvent(this.#running[1]!.url, n));
    await Promise.all([this.succeeds('log', 'recover', '--relay', this.#relay.url), ...posts]);
  }

  /** Does what a sender and a reader do after a restore, and checks what they get. */
  async expectNothingLost(): Promise<void> {
    if (this.#running.length === 0) await this.#start();
    if (this.#mustEraseAgain) await this.#erase();
    const [relay, ingest, fold] = this.#running.map(({ url }) => url) as [string, string, string];
    const missingOf = async (wanted: readonly number[], since = 0) => {
      expect(await ask(`${relay}/v1/intake?wait=50`)).toEqual({ pending: 0 });
      const stored = new Set(await this.#records(since));
      return wanted.filter((n) => !stored.has(n));
    };
    expect({ backedUp: await missingOf(range(this.#sentBeforeBackup)) }).toEqual({ backedUp: [] });
    expect({ archived: await missingOf(this.#archived) }).toEqual({ archived: [] });

    const [again, fresh] = [range(this.#sent + 1).filter(hasId), [-1, -2, -3, -4]];
    for (const n of fresh) await postEvent(ingest, n);
    await ask(`${ingest}/v1/ingest?table=events`, JSON.stringify(again.map(recordOf)));
    expect({ postedAgain: await missingOf(again) }).toEqual({ postedAgain: [] });
    expect({ unseenByReader: await missingOf(fresh, this.#cursor) }).toEqual({ unseenByReader: [] });
    const all = await this.#records(0);
    expect({ doubled: all.filter((n, at) => all.indexOf(n) !== at) }).toEqual({ doubled: [] });
    if (this.#hasArchive) expect({ erased: (await pullAll(relay, ERASED)).ops }).toEqual({ erased: [] });

    const { cursor } = await pullAll(relay, STREAM);
    await ask(`${fold}/v1/streams/${STREAM}/documents/events/e-4?min_seq=${cursor}&wait=50`);
    await this.succeeds('log', 'verify', '--views', STREAM);
  }

  async #records(since: number): Promise<number[]> {
    const { ops } = await pullAll(this.#relay.url, STREAM, since);
    return ops.map(({ value }) => (JSON.parse(value) as { n: number }).n);
  }
}

const range = (length: number): number[] => [...Array(length).keys()];

/** A record without an id is named by its place in the queue, and a sender cannot post it again. */
const hasId = (n: number): boolean => n % 2 === 0;

const recordOf = (n: number): object => (hasId(n) ? { n, event_id: `e${n}` } : { n });

const postEvent = (ingest: string, n: number) => ask(`${ingest}/v1/ingest?table=events`, JSON.stringify(recordOf(n)));
