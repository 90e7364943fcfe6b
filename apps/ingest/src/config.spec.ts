import { parseSettings } from '@tidemark/service-kit';
import { ingest } from './ingest.ts';

test.each([
  ['embedded', 59],
  ['dynamodb', 57],
])('ING-6: with ids in %s, reading the settings refuses a lease above %i s', (INGEST_DEDUPE, longest) => {
  const read = (seconds: number) => () => {
    const env = { INGEST_DEDUPE, INGEST_DEDUPE_LEASE_SECS: String(seconds) };
    return parseSettings(ingest.settings, ingest.prefix, env, ingest.rules);
  };
  expect(read(longest)).not.toThrow();
  const problem = expect.stringMatching(`^INGEST_DEDUPE_LEASE_SECS: must be .* ${longest}`);
  expect(read(longest + 1)).toThrow(expect.objectContaining({ problems: [problem] }));
});
