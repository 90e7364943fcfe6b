import { cases, useFolder } from './folder-site.ts';

jest.setTimeout(300_000);
useFolder();

test('EXP-1, EXP-5: three exporters write each event once, through kills and an erasure', () =>
  cases.killsAndErasure());
