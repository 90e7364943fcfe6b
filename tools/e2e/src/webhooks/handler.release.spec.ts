import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { anOp } from '@tidemark/op-store/testing';
import { encodePush } from '@tidemark/wire';
import { post } from '../testing/http.ts';
import { buildServices } from '../testing/service-process.ts';
import { type ExpressHandler, startHandler } from './express-handler.ts';
import { endLeases } from './mishaps.ts';
import { type Relay, STREAM, WebhookSite } from './webhook-site.ts';

beforeAll(buildServices);

const SEQS = Array.from({ length: 150 }, (_, at) => at + 1);
const isPaid = (seq: number): boolean => seq % 3 === 1;
const payloadOf = (seq: number): string =>
  `{ "type": "${isPaid(seq) ? 'paid' : 'seen'}", "data": ${seq}, "id": 9007199254740993, "note": "${'é'.repeat(500)}" }`;

const logOf = (site: WebhookSite): string => path.join(site.folder, 'relay.sqlite');
const caughtUp = (site: WebhookSite, relay: Relay) => until(async () => /"lag":0\b/.test(await site.row(relay)));

/** Runs the work on a backlog of events of 1 kB, with no relay running yet. */
const withBacklog = (options: object, work: (site: WebhookSite, handler: ExpressHandler) => Promise<void>) =>
  WebhookSite.with({ RELAY_INTAKE: 'off' }, async (site) => {
    site.env['RELAY_SQLITE_FILE'] = logOf(site);
    site.write('hooks.json', '{"webhooks":[]}');
    const { url, service } = await site.start();
    const body = encodePush(SEQS.map((seq) => anOp({ opId: `op-${seq}`, value: `{"body":${payloadOf(seq)}}` })));
    expect((await post(`${url}/streams/${STREAM}/ops`, body)).status).toBe(200);
    await service.stop();
    const handler = await startHandler(site.folder);
    const crm = { name: 'crm', stream: STREAM, url: handler.url, secret_file: 'secret', from: 0, ...options };
    site.write('hooks.json', JSON.stringify({ webhooks: [crm] }));
    await work(site, handler).finally(() => handler.stop());
  });

test('CON-5: an Express handler with svix gets each matching event once and in order through kills and lost responses', async () => {
  await withBacklog({ payload: '/body', where: { '/body/type': 'paid' } }, async (site, handler) => {
    for (const nth of [1, 12, 40]) handler.mishaps.set(nth, () => {});
    for (const nth of [10, 11, 30]) {
      const started = site.start();
      handler.mishaps.set(nth, async () => (await started).service.destroy());
      const { service } = await started;
      await service.exited;
      await endLeases(logOf(site));
    }
    await caughtUp(site, await site.start());
    const paid = SEQS.filter(isPaid);
    expect(await handler.stop()).toEqual(paid.map((seq) => `paid ${seq}`));
    expect([...new Map(handler.requests.map(({ id, body }) => [id, body])).values()]).toEqual(paid.map(payloadOf));
    expect(handler.requests.length).toBeGreaterThanOrEqual(paid.length + handler.mishaps.size);
  });
}, 180_000);

test('a default webhook delivers a backlog to Express with its default size limit', async () => {
  await withBacklog({}, async (site, { requests }) => {
    await caughtUp(site, await site.start());
    const accepted = requests.filter(({ status }) => status === 204);
    const ops = accepted.flatMap(({ body }) => (JSON.parse(body) as { ops: { seq: number }[] }).ops);
    expect([requests[0]?.status, ops.map(({ seq }) => seq)]).toEqual([413, SEQS]);
  });
}, 180_000);
