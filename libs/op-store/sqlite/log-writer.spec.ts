import { existsSync, rmSync, statSync } from 'node:fs';
import type { Handle } from '@tidemark/driver/sqlite';
import { anOp, someOps } from '../testing/index.ts';
import Database from 'better-sqlite3';
import { REMEMBER_ROWID } from './changes.ts';
import { LogWriter, openToWrite } from './log-writer.ts';
import { anAppend, Scratch, stored } from '../testing/sqlite/scratch.ts';

let scratch: Scratch;
/** Codes that the next COMMITs and checkpoints fail with; the work of a COMMIT is done when it fails. */
let commits: string[];
let checkpoints: (string | 'busy')[];
let opened: number;
/** Another process holds the file; how often a transaction was to begin meanwhile. */
let held: boolean;
let tries: number;
let writer: LogWriter;

beforeEach(async () => {
  scratch = new Scratch();
  await (await scratch.open()).close();
  [commits, checkpoints, opened, held, tries] = [[], [], 0, false, 0];
  writer = new LogWriter({ file: scratch.file, busyTimeoutMs: 0 }, () => scripted(openToWrite(scratch.file)));
});
afterEach(async () => {
  writer.close();
  await scratch.remove();
});

function scripted(handle: Handle): Handle {
  opened++;
  return new Proxy(handle, {
    get(_, name) {
      if (name === 'prepare') return prepare;
      if (name === 'pragma') return checkpoint;
      const value = Reflect.get(handle, name) as unknown;
      return typeof value === 'function' ? value.bind(handle) : value;
    },
  });

  function prepare(sql: string) {
    if (sql === 'COMMIT') return failing(sql, () => commits.shift());
    if (sql === 'BEGIN IMMEDIATE') return failing(sql, () => (held && tries++ < 100 ? 'SQLITE_BUSY' : undefined));
    return handle.prepare(sql);
  }

  function failing(sql: string, next: () => string | undefined) {
    const statement = handle.prepare(sql);
    return {
      run() {
        const code = next();
        if (code === undefined) return statement.run();
        throw saying(code);
      },
    };
  }

  function checkpoint(sql: string, options: { simple: true }): unknown {
    const code = sql.startsWith('wal_checkpoint') ? checkpoints.shift() : undefined;
    if (code === undefined) return handle.pragma(sql, options);
    if (code === 'busy') return 1;
    throw saying(code);
  }
}

const saying = (code: string) => Object.assign(new Error('raw'), { code });
const append = (...ids: string[]) => writer.write(ids.map((opId) => anAppend('s', anOp({ opId }))));
const idsAt = () => {
  const handle = new Database(scratch.file, { readonly: true });
  const ids = handle.prepare('SELECT seq || op_id FROM stream_rows ORDER BY seq').pluck().all();
  handle.close();
  return ids;
};
const failed = (code: string, outcome: string) => ({ kind: 'failed', fault: { code, outcome } });

test('a step of a cut moves a short write-ahead log to the main file, and appends let it grow', () => {
  const grows = (write: () => unknown) => {
    const { size } = statSync(scratch.file);
    write();
    return statSync(scratch.file).size > size;
  };
  const manyPages = (opId: string) => () => writer.write([anAppend('s', anOp({ opId, author: 'x'.repeat(500_000) }))]);
  const step = () => writer.write([{ kind: 'statements', statements: [{ text: REMEMBER_ROWID, values: [] }] }]);
  expect([manyPages('a'), step, manyPages('b')].map(grows)).toEqual([false, true, false]);
});

describe('a head that is remembered', () => {
  it('RLY-4: is asked for again when another connection has written', () => {
    append('a');
    const other = new LogWriter({ file: scratch.file, busyTimeoutMs: 0 }, () => openToWrite(scratch.file));
    expect(other.write([anAppend('s', anOp({ opId: 'b' }))]).outcomes).toEqual([stored(2n)]);
    expect(append('c').outcomes).toEqual([stored(3n)]);
    expect(other.write([anAppend('s', anOp({ opId: 'd' }))]).outcomes).toEqual([stored(4n)]);
    other.close();
  });

  it('RLY-4: is that of what was stored, when a transaction is rolled back', () => {
    append('a');
    commits = ['SQLITE_BUSY'];
    expect(append('b', 'c').outcomes).toMatchObject([
      failed('unavailable', 'not-done'),
      failed('unavailable', 'not-done'),
    ]);
    expect(append('d').outcomes).toEqual([stored(2n)]);
    expect(idsAt()).toEqual(['1a', '2d']);
  });

  it('RLY-4: counts what was stored, not what was there already', () => {
    append('a', 'a', 'b');
    append('b', 'c', 'a');
    append('d');
    expect(idsAt()).toEqual(['1a', '2b', '3c', '4d']);
  });
});

describe('while another process holds the file', () => {
  const busy = { outcomes: [failed('unavailable', 'not-done')] };
  const next = (opId: string) => writer.write([anAppend('s', anOp({ opId }))], false);
  beforeEach(() => {
    writer = new LogWriter({ file: scratch.file, busyTimeoutMs: 100 }, () => scripted(openToWrite(scratch.file)));
    held = true;
  });

  it('RLY-10: batches wait together, not one after the other', () => {
    expect(append('a')).toMatchObject(busy);
    expect(tries).toBe(5);
    for (const id of ['b', 'c']) expect(next(id)).toMatchObject(busy);
    expect(tries).toBe(7);
  });

  it('a batch that finds nothing waiting has the full wait again', () => {
    for (const id of ['a', 'b']) expect(append(id)).toMatchObject(busy);
    expect(tries).toBe(10);
  });

  it('a batch has the full wait again after a successful write', () => {
    append('a');
    held = false;
    expect(next('b').outcomes).toEqual([stored(1n)]);
    held = true;
    expect(next('c')).toMatchObject(busy);
    expect(tries).toBe(10);
  });
});

describe('a COMMIT that a disk error leaves open', () => {
  it('RLY-6, OPS-6: leaves the outcome of its whole batch unknown, and before the next write the file is opened again and its log emptied', () => {
    expect(append('before').outcomes).toEqual([stored(1n)]);
    commits = ['SQLITE_IOERR_FSYNC'];
    const unknown = failed('unknown_outcome', 'unknown');
    expect(append('a', 'b')).toMatchObject({ outcomes: [unknown, unknown], fatal: null });
    expect(opened).toBe(1);
    expect(append('c')).toEqual({ outcomes: [stored(2n)], fatal: null });
    expect(opened).toBe(2);
  });

  it('RLY-6: leaves writes not done while the log cannot be emptied because it is in use', () => {
    commits = ['SQLITE_IOERR_FSYNC'];
    checkpoints = ['busy', 'busy'];
    append('a');
    for (const id of ['b', 'c'])
      expect(append(id)).toMatchObject({ outcomes: [failed('unavailable', 'not-done')], fatal: null });
    expect(append('d').outcomes).toEqual([stored(1n)]);
  });

  it('RLY-6, OPS-6: refuses writes as on a full disk while there is no space to empty the log into', () => {
    commits = ['SQLITE_IOERR_SHMSIZE'];
    checkpoints = ['SQLITE_FULL'];
    expect(append('a').outcomes).toMatchObject([failed('unknown_outcome', 'unknown')]);
    expect(append('b')).toMatchObject({ outcomes: [failed('disk_full', 'not-done')], fatal: null });
    expect(append('c').outcomes).toEqual([stored(1n)]);
  });

  it.each([
    ['while the log is emptied', [], ['SQLITE_IOERR_FSYNC'], 'unavailable'],
    ['of a later COMMIT', ['SQLITE_IOERR_WRITE'], [], 'unknown_outcome'],
  ])('RLY-6: is fatal the second time, %s: nothing is written any more', (_, later, emptying, code) => {
    commits = ['SQLITE_IOERR_FSYNC', ...later];
    checkpoints = [...emptying];
    append('a');
    expect(append('b')).toMatchObject({ outcomes: [{ fault: { code } }], fatal: { code } });
    expect(append('c')).toMatchObject({ outcomes: [failed('unavailable', 'not-done')], fatal: { code } });
    expect(opened).toBe(2);
  });
});

describe('a batch of which a command fails', () => {
  beforeEach(() =>
    tamper(`CREATE TRIGGER refuse BEFORE INSERT ON stream_rows WHEN new.op_id LIKE 'bad%'
            BEGIN SELECT RAISE(ABORT, 'refused'); END`),
  );

  it('stores the others, in their order and without a gap', () => {
    const { outcomes } = append('a', 'bad-1', 'b', 'c', 'bad-2', 'd');
    expect(outcomes).toMatchObject([
      stored(1n),
      { kind: 'failed' },
      stored(2n),
      stored(3n),
      { kind: 'failed' },
      stored(4n),
    ]);
  });

  it('stores nothing of the command that failed', () => {
    const half = anAppend('s', anOp({ opId: 'good' }), anOp({ opId: 'bad' }));
    const { outcomes } = writer.write([half, anAppend('t', ...someOps(1)), anAppend('s', anOp({ opId: 'good' }))]);
    expect(outcomes).toMatchObject([{ kind: 'failed' }, stored(1n), stored(1n)]);
  });
});

it('OPS-6: small commands are stored although a large one in the same batch finds the disk full', () => {
  const handle = openToWrite(scratch.file);
  writer = new LogWriter({ file: scratch.file, busyTimeoutMs: 0 }, () => handle);
  expect(append('first').outcomes).toEqual([stored(1n)]);
  const pages = handle.pragma('page_count', { simple: true }) as number;
  handle.pragma(`max_page_count = ${pages + 2}`);
  const large = anAppend('s', anOp({ opId: 'large', value: 'v'.repeat(100_000) }));
  const { outcomes } = writer.write([anAppend('s', anOp({ opId: 'a' })), large, anAppend('s', anOp({ opId: 'b' }))]);
  expect(outcomes).toMatchObject([stored(2n), failed('disk_full', 'not-done'), stored(3n)]);
  handle.pragma('max_page_count = 1000000');
  expect(writer.write([large]).outcomes).toEqual([stored(4n)]);
});

it('OPS-2: a file that was deleted is not created again', () => {
  rmSync(scratch.file);
  expect(append('a').outcomes).toMatchObject([failed('misconfigured', 'not-done')]);
  expect(existsSync(scratch.file)).toBe(false);
});

/** Changes the file past the adapter. */
function tamper(sql: string): void {
  const other = new Database(scratch.file);
  other.exec(sql);
  other.close();
}
