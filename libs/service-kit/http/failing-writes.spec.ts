import { ManualTime } from '@tidemark/kernel/testing';
import { FailingWrites } from './failing-writes.ts';

/** One response every minute, or none for 0. */
test.each([
  [[500], false],
  [[500, 503], true],
  [[503, 400, 503], true],
  [[503, 200, 503], false],
  [[503, 503, 200], false],
  [[400, 400, 400], false],
  [[503, 503, 0, 0, 0, 0], true],
  [[503, 503, 0, 0, 0, 0, 0], false],
  [[503, 0, 0, 0, 0, 503], false],
])('after the statuses %j a route is reported as failing: %s', async (statuses, isFailing) => {
  const time = new ManualTime();
  const writes = new FailingWrites(time);
  for (const status of statuses) {
    await time.advance(60_000);
    if (status > 0) writes.observe('/v1/ingest', status);
    writes.observe('/other', 200);
  }
  expect(writes.warnings()).toEqual(isFailing ? [expect.stringContaining('/v1/ingest keeps failing with 503')] : []);
});
