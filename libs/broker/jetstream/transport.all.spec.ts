import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { TcpProxy } from '@tidemark/tools-services';
import { makeCertificates, serverTests } from '@tidemark/tools-services/testing';
import { LONG_MS, SpecBroker, publish, textsOf } from '../testing/jetstream/broker.ts';

const LOST = 'lost the connection to the broker, reconnecting';
const RECONNECTED = 'reconnected to the broker';

let folder: string;
let proxy: TcpProxy;
let spec: SpecBroker;
const file = (name: string) => join(folder, name);

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-nats-transport-'));
  const { root, server } = await makeCertificates();
  const files = { ca: root, certificate: server.certificate, key: server.key, password: 'secret' };
  for (const [name, text] of Object.entries(files)) await writeFile(file(name), text);
});
afterAll(() => rm(folder, { recursive: true }));
afterEach(async () => {
  await spec?.end();
  proxy?.close();
});

describe.each([
  { name: 'without TLS', hasTls: false, handshakeFirst: false },
  { name: 'with TLS', hasTls: true, handshakeFirst: false },
  // Here the transport has no socket yet when the attempt times out, as when the network drops its SYN.
  { name: 'with the TLS handshake first', hasTls: true, handshakeFirst: true },
])('a login $name', ({ hasTls, handshakeFirst }) => {
  const natsTest = serverTests('nats', () => {
    const keys = `cert_file: "${file('certificate')}", key_file: "${file('key')}"`;
    return {
      // The server must not end an unused connection within the test.
      natsConfiguration: `
        authorization { user: app, password: secret, timeout: 300 }
        ${hasTls ? `tls { ${keys}, timeout: 300, handshake_first: ${handshakeFirst} }` : ''}`,
    };
  });

  natsTest('an attempt that is greeted after its timeout leaves no second connection', async ({ endpoint }) => {
    proxy = await TcpProxy.before(endpoint);
    spec = new SpecBroker(proxy.url.replace('127.0.0.1', 'localhost'), {
      connectTimeoutMs: 3000,
      auth: { kind: 'password', user: 'app', passwordFile: file('password') },
      ...(hasTls && { tls: { caFile: file('ca'), handshakeFirst } }),
    });
    const { broker, worker } = await spec.start();

    proxy.cut();
    proxy.leadTo(endpoint);
    // The client begins its second attempt when the first has timed out.
    const accepted = proxy.connections;
    await until(() => proxy.connections >= accepted + 2);
    proxy.heal();
    await until(() => spec.hasLogged(RECONNECTED));
    await until(() => proxy.openConnections === 1);

    expect(await publish(broker, 'after the outage')).toMatchObject({ kind: 'stored' });
    expect(textsOf(await worker.fetch(2, LONG_MS))).toEqual(['after the outage']);
    expect(spec.log.map(({ message }) => message)).toEqual([LOST, RECONNECTED]);
    expect(proxy.openConnections).toBe(1);
  });
});

describe('a host that stops reading', () => {
  const natsTest = serverTests('nats');

  natsTest('is left although the send buffer is full, and the publishes are stored', async ({ endpoint }) => {
    proxy = await TcpProxy.before(endpoint);
    spec = new SpecBroker(proxy.url);
    const { broker } = await spec.start();

    proxy.stopReading();
    // The kernel buffers some megabytes on loopback.
    const texts = Array.from({ length: 32 }, (_, index) => String(index).padEnd(500_000));
    const outcomes = await Promise.all(texts.map((text) => publish(broker, text)));

    expect(outcomes.map(({ kind }) => kind)).toEqual(texts.map(() => 'stored'));
    expect(spec.hasLogged(RECONNECTED)).toBe(true);
  });
});

describe.each([
  { altNames: 'IP:127.0.0.1', accepted: ['127.0.0.1'] },
  { altNames: 'DNS:localhost', accepted: ['localhost'] },
  { altNames: 'DNS:nats.test,IP:127.0.0.2', accepted: [] as string[] },
])('a certificate for $altNames', ({ altNames, accepted }) => {
  const natsTest = serverTests('nats', async () => {
    const { root, server } = await makeCertificates(process.env, altNames);
    for (const [name, text] of Object.entries({ root, ...server })) await writeFile(file(`named-${name}`), text);
    const keys = `cert_file: "${file('named-certificate')}", key_file: "${file('named-key')}"`;
    return { natsConfiguration: `tls { ${keys}, timeout: 300 }` };
  });

  for (const host of ['127.0.0.1', 'localhost'])
    natsTest(`is ${accepted.includes(host) ? 'accepted' : 'refused'} at tls://${host}`, async ({ endpoint }) => {
      spec = new SpecBroker(`tls://${host}:${new URL(endpoint).port}`, { tls: { caFile: file('named-root') } });
      const pinged = spec.open().then((broker) => broker.ping());
      if (accepted.includes(host)) await expect(pinged).resolves.toBeUndefined();
      else await expect(pinged).rejects.toThrow("does not match certificate's altnames");
    });
});
