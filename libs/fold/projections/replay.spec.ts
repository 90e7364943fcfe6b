import { anEvent } from '../testing/rig.ts';
import type { Projection } from './projection.ts';
import { Replay } from './replay.ts';

type Entry = { readonly key: string; readonly bytes: number };

test('keys that are not wanted are folded only until their states are large, and never again', async () => {
  const folded: string[] = [];
  const sized: Projection<string, Entry> = {
    kind: 'sized',
    table: 'events',
    key: ({ data }) => data.key,
    fold(state, { data }, key) {
      folded.push(key);
      return key === 'wanted' ? `${state ?? ''}x` : 'x'.repeat(data.bytes);
    },
  };
  const replay = new Replay({ projections: [sized], wanted: { kind: 'sized', key: 'wanted' } });
  let seq = 0n;
  const add = (...entries: Entry[]) =>
    replay.add(
      '0.events',
      entries.map((entry) => ({ seq: ++seq, op: anEvent(`e${seq}`, seq, { value: JSON.stringify(entry) }) })),
    );
  const others = (bytes: number) => Array.from({ length: 50 }, (_, at) => ({ key: `other${at}`, bytes }));

  await add({ key: 'wanted', bytes: 0 }, ...others(200_000), ...others(0));
  expect(folded.splice(0)).toHaveLength(101);
  await add(...others(0), { key: 'wanted', bytes: 0 });
  expect(folded).toEqual(['wanted']);
  expect(replay.statesOf('sized').at(-1)).toMatchObject({ id: 'wanted', text: '"xx"' });
});
