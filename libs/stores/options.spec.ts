import { ManualTime } from '@tidemark/kernel/testing';
import { pinServer } from './options.ts';

test('OPS-10: reads of another server are refused until the pinned one has served none for 30 seconds', () => {
  const time = new ManualTime();
  const check = pinServer(time);
  for (let round = 0; round < 2; round++) {
    check('first');
    time.advance(29_999);
    expect(() => check('second')).toThrow('several servers');
  }
  time.advance(1);
  check('second');
  expect(() => check('first')).toThrow('several servers');
});
