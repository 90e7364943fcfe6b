import { untilPasses } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';
import { DeliveringSite } from './delivering-site.ts';
import { DELIVERY_REPAIRS } from './delivery-repairs.ts';
import { EMIT_REPAIRS } from './emit-repairs.ts';

jest.setTimeout(300_000);
beforeAll(buildServices);

// The rows run concurrently, because retention waits a minute before its first deletion.
test.concurrent.each([...DELIVERY_REPAIRS, ...EMIT_REPAIRS].map((repair) => [repair.title, repair] as const))(
  'after the advice for %s, the receiver and the total have each event once',
  async (_title, repair) => {
    const { message, undelivered = [], erased = [] } = repair;
    await using site = new DeliveringSite();
    await site.receiver.listen();
    site.define({});
    site.defineWebhook();
    repair.prepare?.(site);
    await site.start();

    const advice = (await repair.damage(site)) ?? '';
    if (message) expect(advice).toMatch(message);
    await repair.follow(site, advice);
    await site.sendCalls('last', 1);
    await untilPasses(async () => expect(site.received).toContain('last-0'));
    await site.untilDelivered();

    const wanted = site.sent.map(({ event_id }) => event_id).filter((id) => !undelivered.includes(id));
    expect(site.received.toSorted()).toEqual(wanted.toSorted());
    const total = JSON.parse(await site.tidemark('query', site.table, 'usage', '--wait', '--json'));
    const kept = site.sent.filter(({ event_id }) => !erased.includes(event_id));
    const cents = kept.reduce((sum, call) => sum + call.cents, 0);
    expect(total).toMatchObject({ count: kept.length, sum: { cents } });
  },
);
