// Tokens and keys on built services: what a producer can do, and what an operator is told.
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { until } from '@tidemark/kernel/testing';
import { connectIngest } from '@tidemark/libs-client/plain';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { Fixture, SERVICES } from '../testing/fixture.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { buildRelease } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(300_000);

let site: Fixture;
let file: string;
let producer: string;

const tidemark = (env: NodeJS.ProcessEnv, ...args: string[]) =>
  operatorCommand('tidemark', { ...site.env, ...env })(...args);
const get = (url: string, token: string) => fetch(url, { headers: { authorization: `Bearer ${token}` } });

async function addToken(action: string, streams: string): Promise<string> {
  const { stdout } = await tidemark(
    {},
    ...`token add --name ${action} --actions ${action} --streams ${streams} --json`.split(' '),
  );
  return JSON.parse(stdout).token;
}

beforeAll(buildServices);
beforeEach(async () => {
  site = new Fixture();
  file = site.path('tokens.json');
  await site.useFixedPorts({ TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: file });
  producer = await addToken('insert', '0.events');
});
afterEach(() => site.remove());

test('SEC-1: the client and the command post with insert, which the last release knows too', async () => {
  const { url } = await site.launch('ingest');
  const client = connectIngest({ url, table: 'events', token: producer });
  expect(await client.post([{ event_id: 'a' }])).toMatchObject({ error: null, outcomes: [{ kind: 'stored' }] });
  const events = site.write('events.ndjson', '{"event_id":"b"}\n');
  expect(await tidemark({ TIDEMARK_TOKEN: producer }, 'ingest', events, '--table', 'events')).toMatchObject({
    code: 0,
  });
  expect((await get(`${url}/metrics`, producer)).status).toBe(403);
  await site.stop();

  site.build = await buildRelease(LAST_RELEASE);
  await site.launch('ingest');
  expect(await client.post([{ event_id: 'b' }])).toMatchObject({ outcomes: [{ kind: 'duplicate' }] });
});

test('SEC-1: doctor shows broken and unsafe authentication, of which others learn no detail', async () => {
  const keys = [generateKeyPairSync('ed25519').publicKey.export({ format: 'jwk' })];
  let status = 503;
  await using issuer = createServer((_, response) => response.writeHead(status).end(JSON.stringify({ keys })));
  await once(issuer.listen(0, '127.0.0.1'), 'listening');
  const address = `http://127.0.0.1:${(issuer.address() as AddressInfo).port}`;
  Object.assign(site.env, { TIDEMARK_AUTH: 'jwt', TIDEMARK_JWKS_URL: address, TIDEMARK_JWT_ISSUER: address });
  site.env['TIDEMARK_JWT_AUDIENCE'] = 'tidemark';
  const TIDEMARK_TOKEN = await addToken('observe', '*');
  const ofRelay = async (env: NodeJS.ProcessEnv) => {
    const { stdout } = await tidemark(env, 'doctor', '--json');
    const findings: { level: string; what: string }[] = JSON.parse(stdout).findings;
    return findings.filter(({ what }) => what.startsWith('relay: ')).map(({ level, what }) => `${level} ${what}`);
  };
  const like = expect.stringMatching;
  expect(await ofRelay({ TIDEMARK_JWT_ISSUER: undefined })).toContainEqual(like(/^error .*_ISSUER: must/));
  expect(await ofRelay({ TIDEMARK_JWT_AUDIENCE: undefined })).toContainEqual(like(/^error .* set \w+_AUDIENCE/));

  await Promise.all(SERVICES.map((name) => site.launch(name)));
  const { relay } = site.urls;
  const valid = readFileSync(file, 'utf8');
  site.write(file, `${valid},`);
  await site.service('relay').logs(({ message }) => String(message).startsWith('cannot use the changed tokens file'));
  expect((await ofRelay({ TIDEMARK_TOKEN })).sort()).toEqual([
    like(/^error relay: TIDEMARK_TOKENS_FILE: .* not valid JSON/),
    like(/^warning relay: authentication needs attention/),
    like(/^warning .* no JWT is accepted/),
    like(/^warning .* that you have not changed work: not valid JSON/),
  ]);
  const ready = async () => (await (await fetch(`${relay}/readyz`)).json()) as { warnings?: string[] };
  expect(await ready()).toMatchObject({ status: 'ok', warnings: [like(/^authentication needs attention/)] });
  expect(await (await get(`${relay}/v1/caller`, producer)).json()).not.toHaveProperty('warnings');
  expect(await (await get(`${relay}/metrics`, TIDEMARK_TOKEN)).text()).toMatch(/^tidemark_warnings\S* 1$/m);

  status = 200;
  site.write(file, valid);
  await until(async () => (await ready()).warnings === undefined);
});
