import dns from 'node:dns';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { until } from '@tidemark/kernel/testing';
import { agentSettings } from './aws.ts';
import { parseAddress } from './postgres/address.ts';
import { PostgresPool } from './postgres/pool.ts';

const server = http.createServer().on('connection', (socket) => {
  accepted++;
  socket.destroy();
});
let accepted = 0;
let host = '';

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  host = `store.test:${(server.address() as AddressInfo).port}`;
});
afterAll(() => void server.close());
afterEach(() => jest.restoreAllMocks());

/** Each resolves to the error that ends its connection. */
const DRIVERS = {
  async aws() {
    const [error] = await once(
      http.get(`http://${host}`, { agent: new http.Agent(agentSettings().httpAgent) }),
      'error',
    );
    return error;
  },
  postgres() {
    const pool = new PostgresPool(parseAddress(`postgres://app@${host}/app`), false, 1, 60_000, () => {});
    return new pool.Client().connect().catch((error) => error);
  },
};

test.each(Object.entries(DRIVERS))(
  '%s: connections share a running lookup, and cache no result',
  async (_, connect) => {
    const lookup = jest.spyOn(dns, 'lookup').mockImplementation(() => {}) as jest.SpyInstance;
    const notFound = Object.assign(new Error('unknown name'), { code: 'ENOTFOUND' });
    for (const failure of [null, notFound, null]) {
      lookup.mockClear();
      accepted = 0;
      const ended = Promise.all(Array.from({ length: 50 }, connect));
      await until(() => lookup.mock.calls.length > 0);
      expect(lookup).toHaveBeenCalledTimes(1);
      lookup.mock.calls[0][2](failure, [{ address: '127.0.0.1', family: 4 }]);
      const unresolved = (await ended).filter((error) => error === notFound).length;
      expect({ accepted, unresolved }).toEqual(
        failure ? { accepted: 0, unresolved: 50 } : { accepted: 50, unresolved: 0 },
      );
    }
  },
);
