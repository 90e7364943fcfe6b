import { readFileSync } from 'node:fs';
import { committedTransactions } from '@tidemark/driver/sqlite/testing';
import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import Database from 'better-sqlite3';
import { anOp, readAll, someOps } from '../testing/index.ts';
import type { CommandBatch, WriteCommand, CommandOutcome, Writer, CommandBatchResult } from './commands.ts';
import { LogWriteBatcher, ThreadWriter } from './connection.ts';
import type { SqliteStores } from './index.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';

describe('writes that wait together', () => {
  /** A writer whose answers the test triggers. */
  class HeldWriter implements Writer {
    readonly failed = new Promise<never>(() => {});
    readonly batches: CommandBatch[] = [];
    readonly #unanswered: {
      readonly batch: CommandBatch;
      readonly answer: PromiseWithResolvers<CommandBatchResult>;
    }[] = [];

    write(batch: CommandBatch): Promise<CommandBatchResult> {
      const answer = Promise.withResolvers<CommandBatchResult>();
      this.batches.push(batch);
      this.#unanswered.push({ batch, answer });
      return answer.promise;
    }

    async close(): Promise<void> {}

    /** Finishes the oldest batch. */
    answer(fatal: CommandBatchResult['fatal'] = null, outcomeOf = answeredByPrefix): void {
      const { batch, answer } = this.#unanswered.shift()!;
      answer.resolve({ outcomes: batch.commands.map(outcomeOf), fatal });
    }

    end(fault: Fault): void {
      for (const { answer } of this.#unanswered.splice(0)) answer.reject(fault);
    }
  }

  const claim = (prefix: string): WriteCommand => ({ kind: 'claim', stream: 's', prefix, replicaUuid: prefix });
  const answeredByPrefix = (command: WriteCommand): CommandOutcome => ({
    kind: 'done',
    answer: command.kind === 'claim' ? command.prefix : null,
  });

  let writer: HeldWriter;
  let writes: LogWriteBatcher;
  let time: ManualTime;
  beforeEach(() => {
    writer = new HeldWriter();
    time = new ManualTime();
    writes = new LogWriteBatcher({ file: 'ops.sqlite', writer, sleeper: time });
  });

  const run = (prefix: string, rows = 1, units = 0) => writes.run(claim(prefix), { rows, units });
  const batches = () =>
    writer.batches.map(({ commands }) => commands.map((command) => (command as { prefix: string }).prefix));

  /** Lets everything that can go on do so: nothing here waits for anything but promises. */
  async function settled(): Promise<void> {
    for (let i = 0; i < 20; i++) await Promise.resolve();
  }

  it('RLY-6: calls of one turn are one batch, and those of a later turn are sent while it is written', async () => {
    const answers = ['a', 'b'].map((prefix) => run(prefix));
    await settled();
    answers.push(run('c'), run('d'));
    await settled();
    expect(batches()).toEqual([
      ['a', 'b'],
      ['c', 'd'],
    ]);
    writer.answer();
    expect(await Promise.all(answers.slice(0, 2))).toEqual(['a', 'b']);
    writer.answer();
    expect(await Promise.all(answers)).toEqual(['a', 'b', 'c', 'd']);
  });

  it('OPS-4: a turn that is more than a transaction takes is several batches, each with its weight', async () => {
    for (const [prefix, rows] of [
      ['a', 6000],
      ['b', 4000],
      ['c', 1],
    ] as const)
      void run(prefix, rows, 10 * rows);
    await settled();
    expect(batches()).toEqual([['a', 'b'], ['c']]);
    expect(writer.batches.map(({ weight }) => weight)).toEqual([
      { rows: 10_000, units: 100_000 },
      { rows: 1, units: 10 },
    ]);
  });

  it('OPS-4: the writer has the rows of two transactions at most, and is sent more, in order, as it answers', async () => {
    for (const prefix of ['a', 'b', 'c', 'd', 'e']) void run(prefix, 6000);
    await settled();
    expect(batches()).toEqual([['a'], ['b'], ['c']]);
    void run('f');
    await settled();
    writer.answer();
    await settled();
    expect(batches().slice(3)).toEqual([['d']]);
    for (let i = 0; i < 2; i++) writer.answer();
    await settled();
    expect(batches().slice(4)).toEqual([['e', 'f']]);
  });

  it('RLY-6: an answer in the middle of a turn does not divide it', async () => {
    void run('a');
    await settled();
    const held = Promise.withResolvers<void>();
    time.sleep = () => held.promise;
    void run('b');
    writer.answer();
    await settled();
    void run('c');
    held.resolve();
    await settled();
    expect(batches()).toEqual([['a'], ['b', 'c']]);
  });

  it('a batch is the first while nothing else waits, here or with the writer', async () => {
    void run('a');
    await settled();
    for (const prefix of ['b', 'c', 'd']) void run(prefix, 20_000);
    await settled();
    for (let i = 0; i < 4; i++) {
      writer.answer();
      await settled();
    }
    void run('e');
    await settled();
    expect(writer.batches.map(({ first }) => first)).toEqual([true, false, false, false, true]);
  });

  it('OPS-6: a call that fails fails alone', async () => {
    const calls = ['a', 'bad', 'c'].map((prefix) => run(prefix));
    await settled();
    const fault = { code: 'disk_full', message: 'no space', outcome: 'not-done' } as const;
    writer.answer(null, (command) =>
      command.kind === 'claim' && command.prefix === 'bad' ? { kind: 'failed', fault } : answeredByPrefix(command),
    );
    expect(await Promise.allSettled(calls)).toMatchObject([
      { value: 'a' },
      { status: 'rejected', reason: fault },
      { value: 'c' },
    ]);
  });

  it('OPS-6: when a writer ends, the outcome of what it was sent is unknown, and later writes are refused', async () => {
    const isUnknown = (call: Promise<unknown>) =>
      expect(call).rejects.toMatchObject({ code: 'unknown_outcome', outcome: 'unknown' });
    const first = isUnknown(run('a'));
    await settled();
    const second = isUnknown(run('b'));
    await settled();
    writer.end(new Fault('unknown_outcome', 'ended'));
    await Promise.all([first, second]);
    const next = expect(run('c')).rejects.toMatchObject({ code: 'unavailable' });
    await settled();
    writer.end(new Fault('unavailable', 'ended'));
    await next;
  });

  it('RLY-6: a fatal error rejects `failed`', async () => {
    const call = run('a');
    const failed = expect(writes.failed).rejects.toMatchObject({ code: 'unavailable', message: 'the disk' });
    await settled();
    writer.answer({ code: 'unavailable', message: 'the disk', outcome: 'not-done' });
    await Promise.all([call, failed]);
  });

  it('OPS-3: a close lets what waits end, and later calls are refused', async () => {
    const calls = Promise.all([run('a', 10_000), run('b')]);
    const closed = writes.close();
    await expect(run('c')).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    await settled();
    writer.answer();
    let ended = false;
    void closed.then(() => (ended = true));
    await settled();
    expect(ended).toBe(false);
    writer.answer();
    await closed;
    expect(await calls).toEqual(['a', 'b']);
  });
});

describe('the writer’s thread', () => {
  let scratch: Scratch;
  beforeEach(() => (scratch = new Scratch()));
  afterEach(() => scratch.remove());

  it('RLY-4, RLY-6: 64 appends to many streams that wait together are one transaction, and each gets its own seqs', async () => {
    const { opStore } = await scratch.openWithThread();
    await opStore.append('first', someOps(1));
    const before = committedTransactions(scratch.file);
    const appends = Array.from({ length: 64 }, (_, i) => opStore.append(`s${i % 4}`, [anOp({ opId: `op-${i}` })]));
    const outcomes = await Promise.all(appends);
    expect(committedTransactions(scratch.file) - before).toBe(1);
    expect(outcomes).toEqual(outcomes.map((_, i) => [{ kind: 'stored', seq: BigInt(Math.floor(i / 4) + 1) }]));
    const ids = (await readAll(opStore, 's1', 5)).map(({ op }) => op.opId);
    expect(ids).toEqual(Array.from({ length: 16 }, (_, i) => `op-${4 * i + 1}`));
  });

  describe('while another process holds the file', () => {
    let release: () => void;
    let opStore: SqliteStores['opStore'];
    let before: number;
    beforeEach(async () => {
      ({ opStore } = await scratch.openWithThread(60_000));
      await opStore.append('first', someOps(1));
      before = committedTransactions(scratch.file);
      const other = new Database(scratch.file);
      other.exec('BEGIN IMMEDIATE');
      release = () => {
        other.exec('COMMIT');
        other.close();
      };
    });

    /** Each in a turn of its own, so that each is sent by itself. */
    async function appendInTurns(...sizes: number[]): Promise<Promise<unknown>[]> {
      const appends: Promise<unknown>[] = [];
      for (const [i, size] of sizes.entries()) {
        appends.push(opStore.append('s', someOps(size, `call-${i}`)));
        await new Promise(setImmediate);
      }
      return appends;
    }

    it('RLY-4, RLY-6: appends of many turns are stored by two transactions, in their order', async () => {
      const appends = await appendInTurns(1, 1, 1, 1, 1, 1);
      release();
      await Promise.all(appends);
      // The first was taken before the others came.
      expect(committedTransactions(scratch.file) - before).toBeLessThanOrEqual(2);
      const ids = (await readAll(opStore, 's', 10)).map(({ op }) => op.opId);
      expect(ids).toEqual(Array.from({ length: 6 }, (_, i) => expect.stringContaining(`call-${i}`)));
    });

    it('OPS-4: a transaction takes ten thousand rows of many turns', async () => {
      const appends = await appendInTurns(6000, 6000, 6000);
      release();
      await Promise.all(appends);
      expect(committedTransactions(scratch.file) - before).toBe(3);
      expect(await opStore.head('s')).toBe(18_000n);
    });
  });

  it('RLY-5: a repeat in the same batch as the first gets its seq', async () => {
    const { opStore } = await scratch.openWithThread();
    const both = await Promise.all([opStore.append('s', someOps(2)), opStore.append('s', someOps(3))]);
    const kinds = both.map((outcomes) => outcomes.map(({ kind, seq }) => `${kind} ${seq}`));
    expect(kinds).toEqual([
      ['stored 1', 'stored 2'],
      ['existing 1', 'existing 2', 'stored 3'],
    ]);
  });

  it('OPS-3: a close lets the appends that wait end, and leaves no log behind', async () => {
    const { opStore, close } = await scratch.openWithThread();
    const appends = Promise.all(Array.from({ length: 10 }, (_, i) => opStore.append('s', someOps(1000, `call-${i}`))));
    await close();
    expect((await appends).flat()).toHaveLength(10_000);
    expect(() => readFileSync(`${scratch.file}-wal`)).toThrow('ENOENT');
    expect(await (await scratch.open()).opStore.head('s')).toBe(10_000n);
  });

  it('OPS-6: when the thread dies, the outcome of what it was sent is unknown, the next write is not done, and `failed` rejects', async () => {
    const writer = new ThreadWriter({ file: scratch.file, busyTimeoutMs: 0 });
    const failed = expect(writer.failed).rejects.toMatchObject({ code: 'unavailable' });
    const nothing = { commands: [], weight: { rows: 0, units: 0 }, first: true };
    // Anything that is not a batch cannot be written, so the thread throws.
    const sent = [writer.write({} as never), writer.write(nothing)];
    for (const write of sent) {
      await expect(write).rejects.toMatchObject({ code: 'unknown_outcome', outcome: 'unknown' });
    }
    await failed;
    await expect(writer.write(nothing)).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    await writer.close();
  });

  it('an append is stored although another process holds the file at first', async () => {
    const { opStore } = await scratch.openWithThread();
    const other = new Database(scratch.file);
    other.exec('BEGIN IMMEDIATE');
    const appended = opStore.append('s', someOps(1));
    other.exec('COMMIT');
    other.close();
    expect(await appended).toEqual([{ kind: 'stored', seq: 1n }]);
  });
});
