import { LAST_RELEASE, SECOND_RELEASE } from '@tidemark/tools-services';
import { readArguments } from './arguments.ts';

test('without arguments there are defaults', () => {
  expect(readArguments({})).toEqual({
    help: false,
    guide: false,
    example: false,
    stores: 'mixed',
    release: null,
    events: 3000,
    minutes: 15,
  });
});

test.each([
  [{ events: '99' }, '--events'],
  [{ events: '1000001' }, '--events'],
  [{ events: '1e3' }, '--events'],
  [{ events: '' }, '--events'],
  [{ guide: true, postgres: true }, '--guide'],
  [{ example: true, postgres: true }, '--example'],
  [{ minutes: '0' }, '--minutes'],
  [{ minutes: '601' }, '--minutes'],
  [{ release: '0.1.0' }, '--release: expected'],
  [{ release: SECOND_RELEASE }, `--release: expected ${LAST_RELEASE}`],
])('%j is refused by its name', (values, name) => {
  expect(readArguments(values)).toMatch(name);
});

test('numbers at their bounds are taken', () => {
  expect(readArguments({ events: '100', minutes: '600' })).toMatchObject({ events: 100, minutes: 600 });
});

test('--release names what one replica of each app runs', () => {
  expect(readArguments({ release: LAST_RELEASE })).toMatchObject({ release: LAST_RELEASE });
});

test('--postgres asks for one Postgres', () => {
  expect(readArguments({ postgres: true })).toMatchObject({ stores: 'postgres' });
});
