import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { makeCertificates } from '@tidemark/tools-services/testing';
import { SenderSite } from '../senders/sender-site.ts';
import { buildServices } from '../testing/service-process.ts';
import { deliverThroughMishaps, endLeases } from './mishaps.ts';
import { Receiver, secretOf, STREAM, WebhookSite } from './webhook-site.ts';

beforeAll(buildServices);

test('CON-3, CON-5: a receiver gets each op once and in order through a kill, lost responses and new secrets, and so does a second installation', async () => {
  const other = await SenderSite.create();
  other.write('tables/0/tables/orders.json', { sender: { format: 'standard-webhooks', secret: 'orders' } });
  other.write('secrets/orders', secretOf('chain'));
  await WebhookSite.with({ RELAY_INTAKE: 'off' }, async (site) => {
    const file = (site.env['RELAY_SQLITE_FILE'] = path.join(site.folder, 'relay.sqlite'));
    const [first] = await Promise.all([site.start(), other.start('relay', 'ingest')]);
    const relay = await deliverThroughMishaps(site, first, () => endLeases(file).then(() => site.start()));

    other.proxy.loseNext();
    site.write('chain', secretOf('chain'));
    const url = other.address('orders');
    site.configure({ name: 'chain', stream: STREAM, url, secret_file: 'chain', from: 0, batch: 20 });
    const row = `${relay.url}/v1/streams/${STREAM}/consumers/chain`;
    await until(async () => /"lag":0\b/.test(await (await fetch(row)).text()));
    const records = await other.records<{ body: { ops: { op: { op_id: string } }[] } }>('0.orders');
    expect(records.flatMap(({ body }) => body.ops.map(({ op }) => op.op_id))).toEqual(site.pushed);

    const metrics = await (await fetch(`${relay.url}/metrics`)).text();
    expect(metrics).toMatch(/^tidemark_webhook_ops_total\S* 81$/m);
    expect((await relay.service.stop()).code).toBe(0);
  }).finally(() => other.remove());
});

test('over TLS only a receiver with a trusted certificate gets ops, and the failures of others name their cure', async () => {
  const [ours, theirs] = await Promise.all([makeCertificates(), makeCertificates()]);
  const [trusted, stranger] = [new Receiver(ours.server), new Receiver(theirs.server)];
  await Promise.all([trusted.listen(), stranger.listen()]);
  await WebhookSite.with({ RELAY_INTAKE: 'off' }, async (site) => {
    const urls = { trusted: trusted.url, stranger: stranger.url, plain: site.receiver.url.replace('http', 'https') };
    site.configure(
      ...Object.entries(urls).map(([name, url]) => ({ name, stream: STREAM, url, secret_file: 'secret' })),
    );
    site.write('root.pem', ours.root);
    const relay = await site.start({ NODE_EXTRA_CA_CERTS: path.join(site.folder, 'root.pem') });
    await site.push(relay, 3);
    const outcomeOf = async (name: string): Promise<string> => {
      await until(async () => /"lag":0\b|"reason"/.test(await site.row(relay, name)));
      return site.row(relay, name);
    };
    expect(await outcomeOf('trusted')).toContain('"cursor":3');
    expect(await outcomeOf('stranger')).toMatch(/"cursor":0.*is not trusted.*NODE_EXTRA_CA_CERTS/);
    expect(await outcomeOf('plain')).toMatch(/"cursor":0.*that the receiver serves https/);
    expect([trusted.effects, stranger.effects]).toEqual([site.pushed, []]);
  }).finally(() => [trusted, stranger].forEach((receiver) => receiver.close()));
});
