/** What stands between an SDK client and AWS, on loopback. */
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';

export class Surroundings {
  readonly #ends: (() => void)[] = [];

  /** Returns its URL. */
  async serve(server: http.Server): Promise<string> {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    this.#ends.push(() => server.close().closeAllConnections());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /**
   * A proxy that refuses everything, as NODE_USE_ENV_PROXY would set it. Returns the hosts and ports that it is asked
   * for.
   */
  async proxy(more: http.ProxyEnv = {}): Promise<ReadonlySet<string>> {
    const requested = new Set<string>();
    const server = http.createServer((request, response) => {
      requested.add(request.headers.host!);
      request.resume().on('end', () => response.writeHead(403).end());
    });
    server.on('connect', (request, socket) => {
      requested.add(request.url!);
      socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    });
    const url = await this.serve(server);
    this.#ends.push(http.setGlobalProxyFromEnv({ HTTP_PROXY: url, HTTPS_PROXY: url, ...more }));
    return requested;
  }

  /**
   * Makes the agent of a container the SDK's only source of credentials. It never answers its first request, and gives
   * the key `of-the-agent` from then on. `hangs` resolves when that request has arrived.
   */
  async hangingAgent(): Promise<{ readonly hangs: Promise<unknown> }> {
    const credentials = {
      AccessKeyId: 'of-the-agent',
      SecretAccessKey: 's',
      Token: 't',
      Expiration: '2999-01-01T00:00:00Z',
    };
    let requests = 0;
    const server = http.createServer((_, response) => {
      if (++requests > 1) response.end(JSON.stringify(credentials));
    });
    this.awsVariables({ AWS_CONTAINER_CREDENTIALS_FULL_URI: await this.serve(server) });
    return { hangs: once(server, 'request') };
  }

  /** Replaces all variables of the SDK. It then reads no profile, and never asks the metadata service of a machine. */
  awsVariables(variables: Readonly<Record<string, string>>): void {
    const before = process.env;
    const others = Object.entries(before).filter(([name]) => !name.startsWith('AWS_'));
    process.env = {
      ...Object.fromEntries(others),
      AWS_EC2_METADATA_DISABLED: 'true',
      AWS_CONFIG_FILE: '/nowhere',
      AWS_SHARED_CREDENTIALS_FILE: '/nowhere',
      ...variables,
    };
    this.#ends.push(() => (process.env = before));
  }

  close(): void {
    for (const end of this.#ends.splice(0).reverse()) end();
  }
}
