import { LAST_RELEASE, SECOND_RELEASE } from '@tidemark/tools-services';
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
  [{}, { guide: true, faults: true, releases: [LAST_RELEASE] }],
  [{ only: 'guide' }, { guide: true, faults: false, releases: [] }],
  [{ only: 'faults' }, { guide: false, faults: true, releases: [] }],
  [{ release: LAST_RELEASE }, { faults: true, releases: [LAST_RELEASE] }],
  [
    { only: 'module', preset: 'aws' },
    { faults: false, module: true, releases: [] },
  ],
  [{ only: 'release' }, { faults: false, releases: [LAST_RELEASE] }],
])('%j runs %j', (values, parts) => {
  expect(readArguments(values)).toMatchObject(parts);
});

test.each([
  [{ preset: 'dev,gcp' }, '--preset: expected one of dev, postgres, aws'],
  [{ only: 'updates' }, '--only: expected one of guide, faults, module, release'],
  [{ release: SECOND_RELEASE }, `--release: expected ${LAST_RELEASE}, the only release that can run beside this build`],
  [{ only: 'faults', release: LAST_RELEASE }, '--release: has no effect with --only faults'],
  [{ only: 'guide', preset: 'aws' }, '--preset: has no effect with --only guide'],
  [{ only: 'guide,release', updates: '2' }, '--updates: has no effect with --only guide,release'],
  [{ only: 'guide', measure: true }, '--measure: has no effect with --only guide'],
  [{ preset: 'aws', measure: true }, '--measure: has no effect without the preset postgres'],
  [{ updates: 'many' }, '--updates: expected a whole number from 0 to 1000'],
])('%j is refused', (values, reason) => {
  expect(readArguments(values)).toBe(reason);
});
