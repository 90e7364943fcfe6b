import { TABLE, TableRig } from '../testing/table-rig.ts';
import { aTotal } from '../testing/totals.ts';
import { isSameVoid } from './comparison.ts';
import { definitionText, definitionTextIn } from './revisions.ts';

const entry = (where: string) => ({ where, arrivedFrom: null, arrivedTo: '2020-01-01T00:00:00.000Z' });

test.each([
  ['{"b":1,"a":{"lt":9,"gt":1}}', '{"a": {"gt":1,"lt":9}, "b":1}', true],
  ['{"a":1}', '{"a":"1"}', false],
  ['{"a":9007199254740993}', '{"a":9007199254740992}', false],
])('the void entries for %s and %s are the same: %s', (a, b, isSame) => {
  expect(isSameVoid(entry(a), entry(b))).toBe(isSame);
});

test('TOT-4: sorted keys are no change, and all streams keep the stored text', async () => {
  const written = aTotal('usage', { where: '{"fare":{"gt":0},"customer":"Bo"}', sum: ['fare'] });
  const sorted = { ...written, where: '{"customer":"Bo","fare":{"gt":0}}' };
  const sortedVoids = [entry('{"a":1,"z":1}'), entry('{"m":1}')];
  const other = aTotal('other');
  const rig = await TableRig.create(0);
  rig.change(2, [written, other], { void: [entry('{"z":1,"a":1}'), entry('{"m":1}')] });
  await rig.finish();
  rig.opStore.truncate(TABLE, 2n);
  await rig.split(2);

  for (const revision of [2, 3, 4]) {
    rig.change(revision, revision < 4 ? [sorted, other] : [sorted], { void: sortedVoids, discard: ['other'] });
    await rig.send(1);
    await rig.finish();
    expect(await rig.query('usage')).toMatchObject({ rows: [rig.exact], warnings: [] });
    const states = await rig.views.marksOf(rig.streams);
    expect(new Set(states.map(({ mark }) => definitionTextIn(mark.revisions))).size).toBe(1);
  }
  await expect(rig.query('other')).rejects.toThrow('it was removed');
});

test.each([
  ['{"a":"[1]"}', [], '(totals 2) '],
  ['{"a":1}', ['{"b":{"gt":"["}}'], '(totals 3) '],
  ['{"a":[1]}', [], '(totals 4) '],
  ['{}', ['{"a":1}', '{"b":[null]}'], '(totals 4) '],
])('OPS-5: a total of %s with the voids %j is stored as %s', (where, voids, prefix) => {
  const text = definitionText({ table: 'events', totals: [aTotal('usage', { where })], void: voids.map(entry) });
  expect(text.slice(0, text.indexOf('{'))).toBe(prefix);
});
