import { Launcher, countsOf, newSite } from '../testing/launcher.ts';

test('without a file the demo posts a sample of its own', async () => {
  const site = await newSite();
  const launcher = new Launcher(site, ['--demo']);
  try {
    expect(countsOf(await launcher.ended)).toEqual({ accepted: 1000, duplicates: 0, failed: 0, folded: 1000 });
  } finally {
    await launcher.destroy(site);
    site.remove();
  }
}, 120_000);
