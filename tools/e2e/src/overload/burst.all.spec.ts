import { Agent, type RequestOptions, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { serverTests } from '@tidemark/tools-services/testing';
import { query } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import { TENANTS, deployTenants, eventOf } from './tenants.ts';

const POSTS = 500;

const agent = new Agent({ keepAlive: true, maxFreeSockets: POSTS });

beforeAll(buildServices);
afterAll(() => agent.destroy());

function send(url: string, options: RequestOptions = {}, body?: string): Promise<string> {
  return new Promise((resolve, reject) => {
    request(url, { ...options, agent }, (response) => resolve(text(response)))
      .on('error', reject)
      .end(body);
  });
}

serverTests('postgres')(
  'OPS-4: ingest accepts 500 posts at once without a retry, from 200 tenants or from one',
  async ({ endpoint }) => {
    await using site = await deployTenants(endpoint);
    const { url } = await site.addReplica('ingest');
    // With open connections, the posts arrive together however busy the machine is.
    await Promise.all(Array.from({ length: POSTS }, () => send(`${url}/livez`)));
    let amount = 0;
    for (const tenants of [TENANTS.length, 1]) {
      const posts = Array.from({ length: POSTS }, (_, nth) => {
        const headers = { 'content-type': 'application/json', 'x-tenant-id': TENANTS[nth % tenants] };
        return send(`${url}/v1/ingest?table=calls`, { method: 'POST', headers }, eventOf(++amount));
      });
      expect(new Set(await Promise.all(posts))).toEqual(new Set(['{"ok":true}']));
    }
    const { rows } = await query(endpoint, 'SELECT sum(count)::integer AS events FROM queue_batches');
    // Each queue begins with a row that counts as one.
    expect(rows).toEqual([{ events: 2 * POSTS + TENANTS.length }]);
  },
  180_000,
);
