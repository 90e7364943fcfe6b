import { standbyTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { StandbySite } from './standby-site.ts';

jest.setTimeout(240_000);
beforeAll(buildServices);

standbyTests()(
  'OPS-10: a total is exact after the fold-worker has been led to a paused standby',
  async (...servers) => {
    await using site = await StandbySite.create(...servers);
    await site.startWith('fold-worker', site.address.url);
    await site.send(20);
    await site.untilCounted();
    await site.pauseStandby();
    await site.send(20);
    await site.untilCounted();

    site.address.leadTo(site.standby);
    const statuses = await site.sendAndRead(15);
    site.address.redirect(site.primary);
    await site.sendAndRead(30);
    await site.expectExactTotal();
    expect(statuses).toEqual(new Set([503]));
  },
);
