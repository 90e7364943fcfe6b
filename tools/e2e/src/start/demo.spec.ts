import { Launcher, countsOf, newSite } from '../testing/launcher.ts';
import { SAMPLE_USAGE } from './sample-usage.ts';

test('without a file the demo posts a sample twice, and prints its usage by customer and month', async () => {
  const site = await newSite();
  const launcher = new Launcher(site, ['--demo']);
  try {
    const ended = await launcher.ended;
    expect(countsOf(ended)).toEqual({ accepted: 1000, duplicates: 1000, failed: 0, folded: 1000 });
    expect(ended.stdout.replaceAll(/ +/g, ' ')).toContain(SAMPLE_USAGE);
    expect(ended.stdout).not.toContain('lamport');
  } finally {
    await launcher.destroy(site);
    site.remove();
  }
}, 120_000);
