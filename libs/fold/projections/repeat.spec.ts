import { project } from './driver.ts';

const ARRIVED_AT = '2026-03-01T00:00:00.000Z';

const timed = (fold: () => unknown) => [{ kind: 'clock', domain: 'd', key: () => 'a', fold }];

afterEach(() => jest.useRealTimers());

test('in project, the clock shows the arrival, also under fake timers', () => {
  jest.useFakeTimers({ now: 5 });
  const projections = timed(() => new Date().toJSON());
  expect(project(projections, [{}], { arrivedAt: () => ARRIVED_AT })).toEqual({ clock: { a: ARRIVED_AT } });
  expect(Date.now()).toBe(5);
});

test('PRJ-1: project finds a variable that changes a repeated call, and then restores the clocks', () => {
  const clocks = () => [Date, Date.now, Date.prototype.constructor, Intl.DateTimeFormat.prototype.formatToParts];
  const before = clocks();
  let calls = 0;
  const projections = timed(() => ++calls);
  expect(() => project(projections, [{}])).toThrow(/earlier calls/);
  expect(clocks()).toEqual(before);
});

test('a fold that changes its state gets the same one again in the repetition', () => {
  const fold = (state: { seen: number[] } | null) => (state?.seen.push(1), state ?? { seen: [] });
  const projections = [{ kind: 'list', domain: 'd', key: () => ['a', 'b'], fold }];
  expect(project(projections, [{}, {}, {}])).toEqual({ list: { a: { seen: [1, 1] }, b: { seen: [1, 1] } } });
});

test('an op without a time fails only a result that depends on the clock', () => {
  const [ignoring, using] = [timed(() => Date.now() * 0), timed(() => Date.now())];
  expect(project(ignoring, [{ wallClock: '' }])).toEqual({ clock: { a: 0 } });
  expect(() => project(using, [{ wallClock: '' }])).toThrow(/no valid wall_clock/);
});
