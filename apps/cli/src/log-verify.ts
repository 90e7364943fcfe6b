import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import {
  ANY_DOMAIN,
  loadReducers,
  rebuildStart,
  type Reducer,
  repairView,
  withBuiltIn,
  wrongDocuments,
} from '@tidemark/fold';
import { fileText } from '@tidemark/kernel';
import { archiveProblem, byStream, type LifetimeParts, Timelines, verifyStream, wholeLog } from '@tidemark/lifetime';
import type { SeenOp } from '@tidemark/op-store';
import type { Views } from '@tidemark/views';
import { opTextBytes } from '@tidemark/wire';
import { type Call, wholeOption } from './command.ts';
import { complain, EXIT, messageOf, Problem, type Progress, say, sayJson, usage, withProgress } from './terminal.ts';
import { openLog, openScratchViews, openServiceViews } from './wiring.ts';

const NOT_CHECKED = 2;

export async function verify(call: Call): Promise<number> {
  const bytesPerMs = (Number(wholeOption(call, 'rate', 1n) ?? 16n) * 2 ** 20) / 1000;
  if (call.flags.has('repair') && !call.flags.has('views')) throw usage('--repair: needs --views');
  let parts: LifetimeParts | undefined;
  let views: Views | null = null;
  try {
    const opened = (parts = await openLog(process.env));
    views = await openServiceViews(process.env);
    if (views === null && call.flags.has('views'))
      throw new Error('found no views: set TIDEMARK_DATA and FOLD_VIEWS as for the fold-worker');
    return await withProgress((report) => new Verification(call, opened, bytesPerMs, report).run(views));
  } catch (error) {
    throw new Problem(`could not check: ${messageOf(error)}`, NOT_CHECKED);
  } finally {
    for (const store of [views, parts?.archive, parts?.database]) await store?.close();
  }
}

class Verification {
  readonly #call: Call;
  readonly #parts: LifetimeParts;
  readonly #bytesPerMs: number;
  readonly #report: Progress;
  readonly #sum = { streams: 0, ops: 0, watermarks: 0, findings: 0, not_checked: 0, skipped: 0, repaired: 0 };
  /** Streams whose ops have findings or were not checked. Their view may be the better copy. */
  readonly #doubted = new Set<string>();
  #isLogDoubted = false;
  #readOps = 0;
  #pacedAtMs = performance.now();

  constructor(call: Call, parts: LifetimeParts, bytesPerMs: number, report: Progress) {
    this.#call = call;
    this.#parts = parts;
    this.#bytesPerMs = bytesPerMs;
    this.#report = report;
  }

  async run(views: Views | null): Promise<number> {
    await this.#log();
    await this.#each(streamsOf(this.#parts), (stream) => this.#ops(stream));
    if (views !== null) {
      const reducers = this.#call.flags.has('views') ? await reducersOf(process.env) : null;
      await this.#each(
        byStream((after, limit) => views.marks(after, limit)),
        (stream) => this.#view(views, reducers, stream),
      );
    }
    const sum = this.#sum;
    if (this.#call.json) sayJson(sum);
    else
      say(
        Object.entries(sum)
          .map(([name, count]) => `${name.replace('_', ' ')}: ${count}`)
          .join(', '),
      );
    return sum.findings > sum.repaired ? EXIT.failed : sum.not_checked > 0 ? NOT_CHECKED : EXIT.ok;
  }

  /** What no look at a listed stream shows. */
  async #log(): Promise<void> {
    const { args, json } = this.#call;
    const mayBeCopy = this.#call.flags.has('leave-archive');
    const problem = await archiveProblem(this.#parts, mayBeCopy).catch((error: unknown) =>
      this.#notChecked('the archive', error),
    );
    if (problem) {
      this.#sum.findings++;
      if (json) sayJson({ problem });
      else say(problem);
    }
    this.#isLogDoubted = problem !== null;
    const { lifetime } = this.#parts;
    for (const stream of lifetime.kind === 'transactional' ? await lifetime.vanished() : []) {
      if (args.length > 0 && !args.includes(stream)) continue;
      this.#isLogDoubted = true;
      this.#found(
        stream,
        (await lifetime.stream(stream)).floor + 1n,
        'all ops from here on are missing in the database',
      );
    }
  }

  #notChecked(what: string, error: unknown): undefined {
    this.#sum.not_checked++;
    complain(`${what}  not checked: ${messageOf(error)}`);
  }

  /** The streams of the arguments, or else all of the list. */
  async #each(
    list: AsyncIterable<{ readonly stream: string }>,
    check: (stream: string) => Promise<void>,
  ): Promise<void> {
    const { args } = this.#call;
    for await (const { stream } of args.length > 0 ? args.map((stream) => ({ stream })) : list) {
      await check(stream).catch((error: unknown) => this.#notChecked(stream, error));
    }
  }

  async #ops(stream: string): Promise<void> {
    const found = (seq: bigint, problem: string) => this.#found(stream, seq, problem);
    const checked = (ops: number, bytes: number) => this.#pace(stream, ops, bytes);
    const { findings } = this.#sum;
    this.#doubted.add(stream);
    const { ops, through, chain } = await verifyStream({ ...this.#parts, found, checked }, stream);
    if (this.#sum.findings === findings) this.#doubted.delete(stream);
    if (through === 0n) throw new Error('the log has no such stream');
    this.#sum.streams++;
    this.#sum.ops += ops;
    if (this.#call.json) sayJson({ stream, ops, through, chain });
    else say(`${stream}  ${ops} ops through seq ${through}  chain ${chain}`);
  }

  async #view(views: Views, reducers: readonly Reducer[] | null, stream: string): Promise<void> {
    const through = (await views.mark(stream))?.watermark.foldedThrough;
    if (through === undefined) return;
    const { findings } = this.#sum;
    const timelines = new Timelines(this.#parts);
    await timelines.refresh();
    const opStore = timelines.reachingBase(wholeLog(this.#parts));
    if (through > (await opStore.head(stream)) || (await timelines.lostAfter(stream, through)) !== null)
      this.#found(stream, through, 'the watermark is at an op that the log lacks');
    this.#sum.watermarks++;
    if (reducers === null) return;
    if (this.#call.args.length === 0 && (await rebuildStart(opStore, stream, await views.mark(stream))) === null) {
      this.#sum.skipped++;
      return complain(`${stream}  documents skipped: ops were erased or deleted from its log`);
    }
    const folded = (ops: readonly SeenOp[]) =>
      this.#pace(
        stream,
        ops.length,
        ops.reduce((sum, { op }) => sum + (op ? opTextBytes(op) : 0), 0),
      );
    const options = { ...this.#parts, opStore, timelines, views, reducers, folded };
    const folder = await mkdtemp(path.join(tmpdir(), 'tidemark-verify-'));
    const scratch = await openScratchViews(folder);
    try {
      for (const name of await wrongDocuments({ ...options, scratch }, stream))
        this.#found(stream, through, `document ${name} is not the fold of its log: --repair rebuilds the view`);
    } finally {
      await scratch.close();
      await rm(folder, { recursive: true });
    }
    if (this.#sum.findings === findings || !this.#call.flags.has('repair')) return;
    try {
      if (this.#isLogDoubted || this.#doubted.has(stream)) throw new Error('its log must pass the check first');
      const read: typeof opStore.read = (...asked) =>
        opStore.read(...asked).then((page) => folded(page.ops).then(() => page));
      await repairView({ ...options, opStore: { ...opStore, read } }, stream);
    } catch (error) {
      return complain(`${stream}  the view is not repaired: ${messageOf(error)}`);
    }
    this.#sum.repaired += this.#sum.findings - findings;
    if (this.#call.json) sayJson({ stream, rebuilt: true });
    else say(`${stream}  repaired: readers see the rebuilt view`);
  }

  #found(stream: string, seq: bigint, problem: string): void {
    this.#sum.findings++;
    if (this.#call.json) sayJson({ stream, seq, problem });
    else say(`${stream}  seq ${seq}: ${problem}`);
  }

  async #pace(stream: string, ops: number, bytes: number): Promise<void> {
    this.#report(`${(this.#readOps += ops)} ops read, now of ${stream}`);
    await setTimeout(Math.max(0, this.#pacedAtMs + bytes / this.#bytesPerMs - performance.now()));
    this.#pacedAtMs = performance.now();
  }
}

/** On DynamoDB each page of the sorted list would cost a scan of the table. */
async function* streamsOf({ database, lifetime }: LifetimeParts): AsyncGenerator<{ readonly stream: string }> {
  if (lifetime.kind === 'transactional') return yield* byStream((after, limit) => database.streams(after, limit));
  for await (const stream of lifetime.due.all()) if ((await database.head(stream)) > 0n) yield { stream };
}

async function reducersOf({ FOLD_REDUCERS, FOLD_UNDECLARED }: NodeJS.ProcessEnv): Promise<Reducer[]> {
  const files = {
    readText: async (file: string) => fileText(await readFile(file)),
    importDefault: async (file: string): Promise<unknown> => (await import(pathToFileURL(file).href)).default,
  };
  const all = FOLD_REDUCERS ? (await loadReducers(path.resolve(FOLD_REDUCERS), files)).reducers : withBuiltIn([]);
  return all.filter(({ domain }) => FOLD_UNDECLARED !== 'off' || domain !== ANY_DOMAIN);
}
