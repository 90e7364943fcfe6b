import { SenderSite, TOKEN } from '../senders/sender-site.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { buildServices } from '../testing/service-process.ts';

test('TOT-1: status and the metrics show events that no bill has, and nothing while there are none', async () => {
  await buildServices();
  const site = await SenderSite.create();
  const { urls, env } = site;
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' };
  const statusAfter = async (route: string, head: number, ...records: object[]) => {
    await fetch(urls.ingest + route, { method: 'POST', headers, body: JSON.stringify(records) });
    await fetch(`${urls.fold}/v1/streams/0.usage/watermark?min_seq=${head}&wait=55`);
    return (await operatorCommand('tidemark', { ...env, TIDEMARK_TOKEN: TOKEN })('status')).stdout;
  };
  try {
    const totals = { monthly: { by: [{ field: 'time', every: 'month' }], sum: ['units'] } };
    site.write('tables/0/tables/usage.json', { sender: { format: 'json' }, totals });
    await site.start('ingest', 'relay', 'fold-worker');
    const event = { event_id: 1, time: '2026-03-01', units: 1 };
    expect(await statusAfter('/v1/ingest?table=usage', 1, event, event)).not.toMatch(/monthly|other content/);
    await statusAfter('/v1/in/0/usage', 1, { ...event, units: 2 });
    const shown = await statusAfter('/v1/ingest?table=usage', 2, { ...event, units: 3 }, { event_id: 2, Units: 10 });
    expect(shown).toMatch(/^0\.usage +monthly +1 +missing +units\n0\.usage +monthly +1 +undated +time$/m);
    expect(shown).toContain('duplicates with other content: 2 dropped');
    expect(await (await fetch(`${urls.fold}/metrics`)).text()).toMatch(/total_gaps_total\{reason="undated".* 1$/m);
  } finally {
    await site.remove();
  }
}, 120_000);
