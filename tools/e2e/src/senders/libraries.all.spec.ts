import { buildServices } from '../testing/service-process.ts';
import { LIBRARY_CASES } from './library-cases.ts';
import { SenderSite } from './sender-site.ts';
import { startLibrarySite } from './library-site.ts';

beforeAll(buildServices, 120_000);

describe('on the embedded stores', () => {
  let site: SenderSite;
  beforeAll(async () => void (site = await startLibrarySite({})));
  afterAll(() => site.remove());

  for (const [title, run] of LIBRARY_CASES) test(title, () => run(site));
});
