import { sign } from '@octokit/webhooks-methods';
import RudderAnalytics from '@rudderstack/rudder-sdk-node';
import { Analytics } from '@segment/analytics-node';
import { CloudEvent, HTTP, Mode, emitterFor, httpTransport } from 'cloudevents';
import { Webhook } from 'standardwebhooks';
import Stripe from 'stripe';
import { ask } from '../testing/http.ts';
import { type SenderSite, TOKEN } from './sender-site.ts';

const secretOf = (name: string): string => `whsec_${Buffer.from(`the ${name} secret of the test`).toString('base64')}`;
const [OLD, NEW, WRONG] = [secretOf('old'), secretOf('new'), secretOf('wrong')];
const BEARER = { authorization: `Bearer ${TOKEN}` };
const JSON_TYPE = { 'content-type': 'application/json' };

type Given = Record<string, string>;
/** The headers that the library of a sender makes for a body. */
type Signer = (id: string, body: string, secret: string, at: Date) => Promise<Given>;

const SIGNERS: Readonly<Record<string, Signer>> = {
  'standard-webhooks': async (id, body, secret, at) => ({
    'webhook-id': id,
    'webhook-timestamp': String(Math.floor(at.getTime() / 1000)),
    'webhook-signature': new Webhook(secret).sign(id, at, body),
  }),
  github: async (id, body, secret) => ({
    'x-github-delivery': id,
    'x-github-event': 'push',
    'x-hub-signature-256': await sign(secret, body),
  }),
  stripe: async (_id, payload, secret, at) => ({
    'stripe-signature': Stripe.webhooks.generateTestHeaderString({
      payload,
      secret,
      timestamp: Math.floor(at.getTime() / 1000),
    }),
  }),
};

/** Sends an event for each name with only the address and the key set, and resolves when the SDK is done. */
type Tracker = (address: string, events: readonly string[]) => Promise<void>;

const TRACKERS: Readonly<Record<string, Tracker>> = {
  async segment(address, events) {
    const { origin, pathname } = new URL(address);
    const analytics = new Analytics({ writeKey: TOKEN, host: origin, path: pathname });
    for (const event of events) analytics.track({ userId: 'u', event });
    await analytics.closeAndFlush();
  },
  async rudderstack(address, events) {
    const analytics = new RudderAnalytics(TOKEN, { dataPlaneUrl: address });
    for (const event of events) analytics.track({ userId: 'u', event });
    // The SDK prints each failed attempt.
    const printing = jest.spyOn(console, 'error').mockImplementation(() => {});
    await analytics.flush();
    printing.mockRestore();
  },
};

export function writeTables(site: SenderSite): void {
  const schema = { properties: { event: { not: { const: 'bad' } } } };
  site.write('tables/0/tables/ce.json', { sender: { format: 'cloudevents' } });
  site.write('tables/0/tables/plain.json', { sender: { format: 'json' }, schema });
  for (const name of Object.keys(TRACKERS)) {
    site.write(`tables/0/tables/${name}.json`, { sender: { format: 'segment' }, schema });
    site.write(`tables/${name}/tables/full.json`, { sender: { format: 'segment' } });
    site.write(`tables/${name}/tenant.json`, { budget: 1 });
  }
  for (const format of Object.keys(SIGNERS)) {
    site.write(`tables/0/tables/${format}.json`, { sender: { format, secret: format } });
    site.write(`secrets/${format}`, `${OLD}\n${NEW}\n`);
  }
}

export async function statusOfPost(
  address: string,
  headers: Given,
  body?: string | Uint8Array<ArrayBuffer>,
): Promise<number> {
  const answer = await fetch(address, { method: 'POST', headers: { ...JSON_TYPE, ...headers }, body: body ?? null });
  await answer.arrayBuffer();
  return answer.status;
}

export const postWithToken = (address: string, body: unknown, headers: Given = {}): Promise<number> =>
  statusOfPost(address, { ...BEARER, ...headers }, JSON.stringify(body));

/** Ingest stores the first attempt, whose response is lost, and then gets the second. */
async function twice({ proxy }: SenderSite, attempt: () => Promise<unknown>): Promise<void> {
  proxy.loseNext();
  await expect(attempt()).rejects.toThrow();
  await attempt();
  expect(proxy.statuses).toEqual([200, 200]);
}

export type SenderCase = readonly [title: string, run: (site: SenderSite) => Promise<void>];

const emit = (site: SenderSite, event: CloudEvent<unknown>, mode: Mode) =>
  emitterFor(httpTransport(site.address('ce')), { mode })(event, { headers: BEARER });

const CLOUDEVENTS: readonly SenderCase[] = [
  [
    'SND-2, SND-3: a CloudEvent is one op in any mix of modes and routes, and two sources give two',
    async (site) => {
      const event = new CloudEvent({ source: 'a', id: '1', type: 't', region: 'eu', data: { id: 'same' } });
      await twice(site, () => emit(site, event, Mode.BINARY));
      await twice(site, () => emit(site, event.cloneWith({ data: { id: 'later' } }), Mode.STRUCTURED));
      await twice(site, () => emit(site, event.cloneWith({ source: 'b' }), Mode.STRUCTURED));
      const batch = [event, event.cloneWith({ id: '2' })];
      const type = { 'content-type': 'application/cloudevents-batch+json' };
      await twice(site, () => postWithToken(site.address('ce'), batch, type));
      expect(await postWithToken(`${site.urls.ingest}/v1/ingest?table=ce`, batch)).toBe(200);
      expect((await site.ops('0.ce')).map(({ targetId }) => targetId)).toEqual(['["a","1"]', '["b","1"]', '["a","2"]']);
      expect((await site.records('0.ce'))[0]).toMatchObject(JSON.parse(event.toString()) as object);
    },
  ],
  [
    'SND-3: text, binary and empty data, and an id that is encoded or not ASCII, are the same in both modes',
    async (site) => {
      const events = [
        { id: 'text', datacontenttype: 'text/plain', data: 'grüß' },
        { id: 'string', data: 'hello' },
        { id: 'bytes', datacontenttype: 'application/octet-stream', data: Uint8Array.of(0, 255) },
        { id: 'é 100%', data: {} },
      ].map((event) => new CloudEvent<unknown>({ source: 'kinds', type: 't', ...event }));
      for (const event of events) await twice(site, () => emit(site, event, Mode.BINARY));
      // The transport of the SDK cannot send an empty body, and does not encode headers.
      const empty = new CloudEvent<unknown>({ source: 'kinds', type: 't', id: '€ "empty"' });
      const headers = { ...(HTTP.binary(empty).headers as Given), 'ce-id': encodeURIComponent(empty.id) };
      await twice(site, () => statusOfPost(site.address('ce'), { ...headers, ...BEARER }));
      for (const event of [...events, empty]) await emit(site, event, Mode.STRUCTURED);
      const records = (await site.records('0.ce')).filter(({ source }) => source === 'kinds');
      expect(records.map(({ id, data, data_base64 }) => ({ id, data, data_base64 }))).toEqual([
        { id: 'text', data: 'grüß' },
        { id: 'string', data: 'hello' },
        { id: 'bytes', data_base64: 'AP8=' },
        { id: 'é 100%', data: {} },
        { id: '€ "empty"' },
      ]);
    },
  ],
];

const ANALYTICS = Object.entries(TRACKERS).flatMap(([name, track]): SenderCase[] => [
  [
    `SND-1, SND-2: the SDK of ${name} repeats a batch; each event is one op, and a bad one is one reject`,
    async (site) => {
      site.proxy.loseNext();
      await track(site.address(name), ['bad']);
      expect(site.proxy.statuses).toEqual([200, 200]);
      site.proxy.loseNext();
      await track(site.address(name), ['a', 'b', 'bad', 'c']);
      expect(site.proxy.statuses.slice(0, 2)).toEqual([200, 200]);
      expect((await site.records(`0.${name}`)).map(({ event }) => event).sort()).toEqual(['a', 'b', 'c']);
      const reject = { error: expect.stringMatching(/^\/event: /), text: expect.stringContaining('"event":"bad"') };
      expect(await site.records(`0.${name}_rejected`)).toMatchObject([reject, reject]);
    },
  ],
  [
    `SND-1: the SDK of ${name} meets a full queue, and its events are stored when there is room`,
    async (site) => {
      site.proxy.statuses = [];
      let room: Promise<unknown> | undefined;
      site.proxy.beforeRefusal = () => (room ??= site.change(`tables/${name}/tenant.json`, {}));
      await track(site.address('full', name), ['a', 'b']);
      expect(site.proxy.statuses[0]).toBe(503);
      expect((await site.records(`${name}.full`)).map(({ event }) => event).sort()).toEqual(['a', 'b']);
    },
  ],
]);

const bodyOf = (id: string): string => `{\n  "id": "${id}",\n  "name": "Zoë 😀",\n  "amount": 9007199254740993.10\n}`;

const WEBHOOKS = Object.entries(SIGNERS).map(([format, signer]): SenderCase => [
  `SND-2, SND-4: a webhook of ${format} is stored once, and only with a valid signature of a current secret`,
  async (site) => {
    const deliver = async (id: string, secret: string, { at = new Date(), sent = bodyOf(id) } = {}) =>
      statusOfPost(site.address(format), await signer(id, bodyOf(id), secret, at), sent);
    expect(await deliver('a', WRONG)).toBe(401);
    expect(await deliver('a', OLD, { sent: bodyOf('a').replace('.10', '.11') })).toBe(401);
    expect(await statusOfPost(site.address(format), BEARER, bodyOf('a'))).toBe(401);
    // GitHub signs no time.
    if (format !== 'github') expect(await deliver('a', OLD, { at: new Date(Date.now() - 360_000) })).toBe(401);
    expect(await site.ops(`0.${format}`)).toEqual([]);
    await twice(site, () => deliver('a', OLD));
    await twice(site, () => deliver('b', NEW));
    await site.change(`secrets/${format}`, NEW);
    expect([await deliver('c', OLD), await deliver('b', NEW)]).toEqual([401, 200]);
    expect(await site.ops(`0.${format}`)).toMatchObject(
      ['a', 'b'].map((id) => ({ targetId: id, value: expect.stringContaining(bodyOf(id)) })),
    );
    expect(await site.ops(`0.${format}_rejected`)).toEqual([]);
  },
]);

const OTHERS: readonly SenderCase[] = [
  [
    'SND-2: an Idempotency-Key makes one op of a record, and 600 of a batch',
    async (site) => {
      const many = Array.from({ length: 600 }, (_, n) => ({ n }));
      await twice(site, () => postWithToken(site.address('plain'), { n: -1 }, { 'idempotency-key': '"one"' }));
      await twice(site, () => postWithToken(site.address('plain'), many, { 'idempotency-key': 'many' }));
      expect(await postWithToken(site.address('plain'), {}, { origin: 'https://other.example' })).toBe(403);
      expect(await site.records('0.plain')).toEqual([
        { n: -1, event_id: 'one' },
        ...many.map(({ n }) => ({ n, event_id: `many/${n + 1}` })),
      ]);
    },
  ],
  [
    'SND-4: an emptied secret file is reported, and lets no request in until it is mended',
    async (site) => {
      expect(await site.change('secrets/stripe', '\n', 'tenant settings are invalid')).toMatch(
        /stripe\.json: sender\.secret: the file stripe in INGEST_SECRETS_DIR is empty/,
      );
      const headers = await SIGNERS['stripe']!('d', bodyOf('d'), NEW, new Date());
      expect(await statusOfPost(site.address('stripe'), headers, bodyOf('d'))).toBe(503);
      await site.change('secrets/stripe', NEW);
    },
  ],
  [
    'SND-5: no secret, signature or write key is in an op, a reject or a log line',
    async (site) => {
      const envelope = {
        batch: [
          { messageId: 'm', writeKey: TOKEN },
          { event: 'bad', writeKey: TOKEN },
        ],
        writeKey: TOKEN,
      };
      expect(await postWithToken(site.address('segment'), envelope)).toBe(200);
      expect(await postWithToken(site.address('plain'), envelope)).toBe(400);
      expect(await postWithToken(site.address('ce'), envelope)).toBe(415);
      const signed = await Promise.all(Object.values(SIGNERS).map((signer) => signer('x', '{"id":', NEW, new Date())));
      for (const [at, format] of Object.keys(SIGNERS).entries()) {
        expect(await statusOfPost(site.address(format), signed[at]!, '{"id":')).toBe(200);
        expect(await statusOfPost(site.address(format), signed[at]!, '{}')).toBe(401);
        expect(await site.ops(`0.${format}_rejected`)).toHaveLength(1);
      }
      const { streams } = await ask<{ streams: { stream: string }[] }>(`${site.urls.relay}/v1/streams`);
      const ops = await Promise.all(streams.map(({ stream }) => site.ops(stream)));
      const stored = JSON.stringify(ops, (_, value: unknown) => (typeof value === 'bigint' ? 0 : value));
      const { stdout, stderr } = await site.service('ingest').stop();
      expect(stdout).toContain('signature refused');
      const signatures = signed.map((headers) => Object.values(headers).at(-1)!.slice(-40));
      const secrets = [TOKEN, btoa(`${TOKEN}:`), ...[OLD, NEW].map((one) => one.slice(6)), 'secret of the test'];
      for (const secret of [...secrets, ...signatures]) expect(stored + stdout + stderr).not.toContain(secret);
    },
  ],
];

/** In this order, on one site. The last one stops ingest. */
export const LIBRARY_CASES: readonly SenderCase[] = [...CLOUDEVENTS, ...ANALYTICS, ...WEBHOOKS, ...OTHERS];
