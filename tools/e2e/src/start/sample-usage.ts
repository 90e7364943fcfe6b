/** The usage that the demo prints for its sample, with single spaces between the columns. */
export const SAMPLE_USAGE = [
  'time customer count sum.units sum.total_cents',
  '2026-01-01T00:00:00Z acme 186 4422 66330',
  '2026-01-01T00:00:00Z globex 124 2931 43965',
  '2026-01-01T00:00:00Z initech 62 1489 22335',
  '2026-02-01T00:00:00Z acme 168 4052 60780',
  '2026-02-01T00:00:00Z globex 112 2688 40320',
  '2026-02-01T00:00:00Z initech 56 1344 20160',
  '2026-03-01T00:00:00Z acme 146 3424 51360',
  '2026-03-01T00:00:00Z globex 97 2281 34215',
  '2026-03-01T00:00:00Z initech 49 1148 17220',
].join('\n');
