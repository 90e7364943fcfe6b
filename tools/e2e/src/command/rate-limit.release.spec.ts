// The command behind an nginx that allows five requests a second to all services together.
import { type Service, startGateway } from '@tidemark/tools-services';
import { skipped } from '@tidemark/tools-services/testing';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(300_000);

const NAMES = ['relay', 'ingest', 'fold'] as const;
const site = new Deployment(null, current);
let gateway: Service;

beforeAll(async () => {
  await buildServices();
  site.set({ TIDEMARK_DATA: site.path('data') });
  site.write('events.ndjson', '{"event_id":"a"}\n');
  await site.start();
  gateway = await startGateway(
    (address) => `
      limit_req_zone $binary_remote_addr zone=callers:1m rate=5r/s;
      server {
        listen ${address};
        limit_req zone=callers burst=10 nodelay;
        limit_req_status 429;
        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        location /bare/ { proxy_http_version 1.0; proxy_set_header X-Forwarded-For ""; proxy_pass ${site.urls.relay}/; }
        ${NAMES.map((name) => `location /${name}/ { proxy_pass ${site.urls[name]}/; }`).join('\n')}
      }`,
  );
});
afterAll(async () => {
  if (gateway?.kind === 'started') await gateway.server.stop();
  await site.remove();
});

test.each([
  'ingest events.ndjson --wait',
  'doctor --strict',
  'status',
  'pull 0.events',
  'tail 0.events --limit 1',
  'erase 0.events --yes',
])('tidemark %s passes behind a rate limit whose burst is used up', async (command) => {
  if (gateway.kind === 'absent') return skipped(command, gateway.reason);
  const { endpoint } = gateway;
  await site.tidemark('context', 'set', 'limited', ...NAMES.flatMap((name) => [`--${name}`, `${endpoint}/${name}`]));
  await Promise.all(Array.from({ length: 20 }, () => fetch(`${endpoint}/relay/livez`, { method: 'HEAD' })));
  expect(await site.tidemark(...command.split(' '), '--context', 'limited')).not.toContain('Too Many Requests');
});

// This comes last, because the refusal leaves a warning. It repeats its requests until the rate limit lets them pass.
test('SEC-1: a service without authentication refuses an nginx that uses HTTP/1.0 and names no client', async () => {
  if (gateway.kind === 'absent') return skipped('a bare nginx', gateway.reason);
  const { endpoint } = gateway;
  const statusOf = async (route: string) => (await fetch(`${endpoint}/${route}`)).status;
  await untilPasses(async () => expect(await statusOf('bare/v1/streams')).toBe(503));
  await untilPasses(async () => expect(await statusOf('bare/livez')).toBe(200));
});
