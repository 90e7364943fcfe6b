import { Backlog } from './backlog.ts';

function batch(position: string, ...streams: string[]) {
  return { position, changes: streams.map((stream) => ({ stream, head: 1n })) };
}

function serve(backlog: Backlog, stream: string): void {
  for (const task of [...backlog.tasks()]) if (task.stream === stream) backlog.finish(task);
}

test('FLD-3: streams that a batch named go before those that a sweep found, without starving them', () => {
  const backlog = new Backlog(100);
  for (const stream of ['x', 'y', 'z']) backlog.add(stream, 1n, 0);
  backlog.addBatch({ changes: ['a', 'b', 'c', 'd'].map((stream) => ({ stream, head: 1n })), position: '1' }, 0);
  expect(backlog.due(0, 6).map(({ stream }) => stream)).toEqual(['a', 'b', 'c', 'x', 'd', 'y']);
});

describe('the backlog of a fold worker', () => {
  it('FLD-9: returns a position for the checkpoint only when every stream named up to it is served', () => {
    const backlog = new Backlog(10);
    backlog.addBatch(batch('p1', 'a', 'b'), 0);
    backlog.addBatch(batch('p2', 'c'), 0);
    expect(backlog.servedPosition()).toBeNull();
    serve(backlog, 'a');
    serve(backlog, 'c');
    expect(backlog.servedPosition()).toBeNull();
    serve(backlog, 'b');
    expect(backlog.servedPosition()).toBe('p2');
  });

  it('FLD-9: a stream that stays open holds back later positions, also when it is named again', () => {
    const backlog = new Backlog(10);
    backlog.addBatch(batch('p1', 'a'), 0);
    serve(backlog, 'a');
    backlog.addBatch(batch('p2', 'b'), 0);
    backlog.addBatch(batch('p3', 'b', 'c'), 0);
    serve(backlog, 'c');
    expect(backlog.servedPosition()).toBe('p1');
    serve(backlog, 'b');
    expect(backlog.servedPosition()).toBe('p3');
  });

  it('keeps the highest head of a stream that is named twice', () => {
    const backlog = new Backlog(10);
    for (const head of [5n, 9n, 7n]) backlog.addBatch({ position: 'p', changes: [{ stream: 'a', head }] }, 0);
    expect([...backlog.tasks()].map(({ head }) => head)).toEqual([9n]);
  });

  it('an empty batch moves the position on', () => {
    const backlog = new Backlog(10);
    backlog.addBatch(batch('p1'), 0);
    expect(backlog.servedPosition()).toBe('p1');
  });

  it('hands out what is due, the longest waiting first, and puts a repeated task last', () => {
    const backlog = new Backlog(10);
    backlog.addBatch(batch('p1', 'a', 'b', 'c'), 0);
    const [a, b] = backlog.due(0, 10);
    backlog.requeue(a!, 0);
    backlog.retryAt(b!, 50, { kind: 'fault', message: 'no' });
    expect(backlog.due(0, 10).map(({ stream }) => stream)).toEqual(['c', 'a']);
    expect(backlog.due(0, 1)).toHaveLength(1);
    expect(backlog.due(50, 10).map(({ stream }) => stream)).toEqual(['c', 'a', 'b']);
    expect(backlog.nextDueMs(0)).toBe(0);
    serve(backlog, 'a');
    serve(backlog, 'c');
    expect(backlog.nextDueMs(20)).toBe(30);
  });

  it('OPS-4: keeps few positions while one stream stays open for long, and the right one', () => {
    const backlog = new Backlog(10);
    backlog.addBatch(batch('before', 'x'), 0);
    serve(backlog, 'x');
    backlog.addBatch(batch('stuck', 'a'), 0);
    for (let i = 0; i < 1000; i++) {
      backlog.addBatch(batch(`p${i}`, `s${i}`), 0);
      serve(backlog, `s${i}`);
    }
    expect(backlog.positions).toBeLessThanOrEqual(3);
    expect(backlog.servedPosition()).toBe('before');
    serve(backlog, 'a');
    expect(backlog.servedPosition()).toBe('p999');
  });

  it('OPS-4: knows how many streams it can still take', () => {
    const backlog = new Backlog(2);
    backlog.addBatch(batch('p1', 'a'), 0);
    expect(backlog.room).toBe(1);
    backlog.addBatch(batch('p2', 'b', 'c'), 0);
    expect(backlog.room).toBe(0);
  });

  it('FLD-9: work that no batch named holds back no position, until one names it', () => {
    const backlog = new Backlog(10);
    backlog.add('a', 5n, 0);
    backlog.addBatch(batch('p1', 'b'), 0);
    serve(backlog, 'b');
    expect(backlog.servedPosition()).toBe('p1');
    backlog.addBatch(batch('p2', 'a'), 0);
    expect(backlog.servedPosition()).toBe('p1');
    serve(backlog, 'a');
    expect(backlog.servedPosition()).toBe('p2');
  });

  it('FLD-2: new ops give a stream that waits for a hole a turn at once, but not one that failed', () => {
    for (const [kind, due] of [
      ['held', ['a']],
      ['fault', []],
      ['others', []],
    ] as const) {
      const backlog = new Backlog(10);
      backlog.add('a', 5n, 0);
      const [task] = backlog.due(0, 1);
      backlog.retryAt(task!, 100, { kind, message: '' });
      backlog.add('a', 5n, 1);
      expect(backlog.due(1, 1)).toEqual([]);
      backlog.add('a', 6n, 1);
      expect(backlog.due(1, 1).map(({ stream }) => stream)).toEqual(due);
      backlog.keepWaiting(task!);
      expect([backlog.due(99, 1).length, backlog.due(100, 1).length, task!.attempt]).toEqual([0, 1, 1]);
    }
  });
});
