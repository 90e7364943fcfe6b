import { Rig, settle } from '../testing/rig.ts';
import { MemoryTables, PER_CUSTOMER, aRide, bodyOfRides, shownTotals } from '../testing/totals.ts';

describe('totals', () => {
  it('TOT-1: counts each event once, in the group of its member', async () => {
    const rig = new Rig();
    await rig.append('s', aRide(1), aRide(2, 'Al'), aRide(3), aRide(4), aRide(5, 'Al'));
    await rig.announce('s');
    await settle(rig.worker({ tables: new MemoryTables().set('s', 1, PER_CUSTOMER) }));
    expect(await shownTotals(rig.views, 's')).toEqual({ Al: bodyOfRides([2, 5], 'Al'), Bo: bodyOfRides([1, 3, 4]) });
  });
});
