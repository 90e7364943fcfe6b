import { project } from './driver.ts';
import type { Projection } from './projection.ts';

describe('PAR-10: project with a partition key', () => {
  const order: Projection<string, { order: string; also?: string }> = {
    kind: 'order',
    table: 'orders',
    key: ({ data }) => [data.order, data.also ?? `${data.order}/line`],
    fold: (_, { id }) => id,
  };
  const run = (record: object, ...followers: Projection[]) =>
    project([order as Projection, ...followers], [record], { partitionKey: 'order' });

  test('keys that begin with it pass, and the id has it', () => {
    expect(run({ order: 7 }).order).toEqual({ 7: '["7","1"]', '7/line': '["7","1"]' });
  });

  test('a key that crosses partitions throws, also in a follower, and so does a record without the key', () => {
    expect(() => run({ order: 'o-1', also: 'o-10' })).toThrow(/order failed at record 1: key returned "o-10"/);
    const stock = { kind: 'stock', from: 'order', key: () => 'tea', fold: () => 1 };
    expect(() => run({ order: 'o-1' }, stock)).toThrow(/stock failed at record 1: key returned "tea"/);
    expect(() => run({})).toThrow('record 1 lacks the partition key "order"');
    expect(() => run({ order: 'a/b' })).toThrow(/record 1 has a slash in the partition key "order".*sender: true/);
  });
});

describe("project with the partition key of a sender's table", () => {
  type Key = (event: { data: { repo: { name: string }; actor: string } }) => unknown;
  const count = (key: Key) => ({ kind: 'n', table: 'hooks', key, fold: (n: number) => (n ?? 0) + 1 }) as Projection;
  const run = (key: Key, records: object[], ...followers: Projection[]) =>
    project([count(key), ...followers], records, { partitionKey: '/repo/name', sender: true });
  const named = (...names: unknown[]) => names.map((name) => ({ repo: { name }, actor: 'ada' }));
  const WITHOUT = [{ actor: 'ada' }, ...named(undefined, null, '')];

  test.each<[string, Key]>([
    ['a', ({ data }) => data.repo.name],
    ['a', ({ data }) => String(data.repo?.name)],
    ['a/ada', ({ data }) => `${data.repo?.name}/${data.actor}`],
  ])('events without it are skipped by a key that does not expect them (%#)', (id, key) => {
    expect(run(key, [...WITHOUT, ...named('a')])).toEqual({ n: { [id]: 1 } });
  });

  test('they can be folded under (none), but under no other owner, whose state would lack them', () => {
    expect(run(({ data }) => data.repo?.name || '(none)', WITHOUT)).toEqual({ n: { '(none)': 4 } });
    expect(() => run(({ data }) => data.repo?.name ?? data.actor, WITHOUT)).toThrow('key returned "ada"');
  });

  test('a key that fails for any other event, or in a follower, still throws', () => {
    expect(() => run(() => undefined, named('a'))).toThrow('key returned undefined');
    const follower = { kind: 'f', from: 'n', key: () => '', fold: () => 1 };
    expect(() => run(() => '(none)', WITHOUT, follower)).toThrow('f failed at record 1');
  });

  test('its slashes are escaped in the keys, and later slashes stay', () => {
    const key: Key = ({ data }) => [data.repo.name, `${data.repo.name}/x/y`, data.repo.name.replaceAll('/', '%2F')];
    expect(run(key, named('a/b/c', 'a%2Fb/c', 'a%2Fb%2Fc')).n).toEqual({ 'a%2Fb%2Fc': 3, 'a%2Fb%2Fc/x/y': 3 });
    expect(() => run(() => 'a/bc', named('a/b'))).toThrow('key returned "a/bc"');
  });
});
