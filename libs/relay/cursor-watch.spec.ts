import { CursorWatch } from './cursor-watch.ts';
import { never, World } from './testing/readers.ts';

test.each([false, true])(
  'LIF-25: each cursor above the head is counted, and logged once a minute (strict: %s)',
  async (strictCursor) => {
    const world = new World();
    const { pulls, append, counts } = world.relay({ strictCursor });
    await append('s', 'a', 'b');
    for (const since of [0n, 2n, -1n]) await pulls.pull('s', since, 10, null, never);
    await pulls.pull('new', 0n, 10, null, never);
    expect(counts).toMatchObject({ aboveHead: 0, warnings: 0 });
    expect((await pulls.pull('s', 3n, 10, null, never)).kind).toBe(strictCursor ? 'above_head' : 'page');
    await pulls.pull('lost', 1n, 10, null, never);
    await pulls.follow('s', 3n, 10, never);
    expect(counts).toMatchObject({ aboveHead: 3, warnings: 1 });
    world.time.advance(60_000);
    await pulls.pull('s', 3n, 10, null, never);
    expect(counts).toMatchObject({ aboveHead: 4, warnings: 2 });
  },
);

test('LIF-25: readers that poll at the head cost one look at it a minute, whose failure they do not notice', async () => {
  const world = new World();
  const { pulls, append, store } = world.relay();
  await append('s', 'a');
  const head = jest.spyOn(store, 'head');
  const pollThrice = async () => {
    for (let polls = 0; polls < 3; polls++) expect((await pulls.pull('s', 1n, 10, null, never)).kind).toBe('page');
  };
  await pulls.pull('s', 0n, 10, null, never);
  await pollThrice();
  expect(head).toHaveBeenCalledTimes(0);
  world.time.advance(60_000);
  head.mockRejectedValueOnce(new Error('away'));
  await pollThrice();
  expect(head).toHaveBeenCalledTimes(2);
});

test('RLY-17: readers that wait at the head cost no more looks at it', async () => {
  const { pulls, append, store } = new World().relay();
  await append('s', 'a');
  const head = jest.spyOn(store, 'head');
  for (let polls = 0; polls < 3; polls++) expect((await pulls.pull('s', 1n, 10, 0, never)).kind).toBe('page');
  expect(head).toHaveBeenCalledTimes(1);
});

test('LIF-25: the relay warns while readers come with a cursor above the head', async () => {
  const { time } = new World();
  const watch = new CursorWatch({ clock: time, log: { warn() {} }, metrics: { aboveHead() {} } });
  expect(watch.warnings()).toEqual([]);
  watch.aboveHead('s', 3n, 2n);
  expect(watch.warnings()).toEqual([expect.stringContaining('restore --in-place')]);
  await time.advance(60_000);
  expect(watch.warnings()).toEqual([]);
});
