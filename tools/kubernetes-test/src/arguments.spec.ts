import { readArguments } from './arguments.ts';

test('all presets with 20 updates, unless less is asked for', () => {
  expect(readArguments({})).toMatchObject({
    presets: ['dev', 'postgres', 'aws'],
    updates: 20,
    measure: false,
    loadImage: null,
  });
  expect(readArguments({ preset: 'dev,postgres' })).toMatchObject({ presets: ['dev', 'postgres'] });
  expect(readArguments({ updates: '2', preset: 'aws' })).toMatchObject({ presets: ['aws'], updates: 2 });
});

test.each([
  [{}, { faults: true, release: true }],
  [{ only: 'faults' }, { faults: true, release: false }],
  [{ only: 'release' }, { faults: false, release: true }],
])('%j runs %j', (values, parts) => {
  expect(readArguments(values)).toMatchObject(parts);
});

test.each([
  [{ preset: 'dev,gcp' }, '--preset: expected one of dev, postgres, aws'],
  [{ only: 'updates' }, '--only: expected faults or release'],
  [{ updates: 'many' }, '--updates: expected a whole number from 0 to 1000'],
])('%j is refused', (values, reason) => {
  expect(readArguments(values)).toBe(reason);
});
