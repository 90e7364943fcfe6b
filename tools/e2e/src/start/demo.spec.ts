import { Launcher, countsOf, newSite } from '../testing/launcher.ts';

test('without a file the demo posts a sample of its own, and prints a total', async () => {
  const site = await newSite();
  const launcher = new Launcher(site, ['--demo']);
  try {
    const ended = await launcher.ended;
    expect(countsOf(ended)).toEqual({ accepted: 1000, duplicates: 0, failed: 0, folded: 1000 });
    // The sample gives every 97th order to this customer.
    const cents = Array.from({ length: 10 }, (_, at) => ((at + 1) * 97 * 7919) % 100_000).reduce((a, b) => a + b);
    expect(ended.stdout).toContain(`{"customer":"c-0","count":10,"sum":{"total_cents":${cents}}}`);
  } finally {
    await launcher.destroy(site);
    site.remove();
  }
}, 120_000);
