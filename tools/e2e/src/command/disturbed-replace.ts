import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request as forward } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { withoutProgress } from '../testing/deployment.ts';
import { csvOf, type VendorSite } from './vendor-site.ts';

/** Has three batches, each of which widens the span of the file. */
export const LARGE = csvOf(
  ...Array.from({ length: 3000 }, (_, n) => `2026-04-0${[4, 7, 1][Math.floor(n / 1100)]},acme,1`),
);
export const ERASES_VIEWS = /^DELETE \/fold/;
export const STORES = /^POST \/ingest(?!.*validate)/;

interface Disturbance {
  readonly pattern: RegExp;
  readonly nth: number;
  readonly disturb: (pid: number) => unknown;
}

/** Bills after replacements that were refused, are running, were killed and have succeeded. */
export async function billAroundKill(site: VendorSite, table: string): Promise<void> {
  const replace = (args: string) => site.command(`ingest ${args} --table ${table} --replace --yes`);
  await site.succeed(`ingest final.csv --table ${table}`);
  expect(await replace('so-far.csv')).toMatchObject({ code: 1 });
  expect(await replace('final.csv --dry-run')).toMatchObject({ code: 0 });
  await site.succeed(`invoice ${table} usage ${table}-before --by customer --month 2026-04 --first`);

  async function disturb(pid: number): Promise<void> {
    try {
      await expectUnbillable(site, table);
    } finally {
      process.kill(pid, 'SIGKILL');
    }
    const draft = await site.command(`invoice ${table} usage --month 2026-04 --dry-run`);
    expect(draft).toMatchObject({ code: 0, stderr: expect.stringMatching(/has not finished.*this would fail/s) });
    const stderr = expect.stringMatching(/an earlier --replace has not finished.*nothing was erased/s);
    expect(await replace('may.csv')).toMatchObject({ code: 1, stderr });
  }
  await runDisturbed(site, table, { pattern: STORES, nth: 2, disturb });
  expect(await site.bill(table)).toEqual(['2026-04-01/2026-05-01,false,acme,3000,3000']);
  expect(await site.succeed('consumers')).not.toContain(table);
}

/**
 * Runs a replacement through a gateway, which calls `disturb` instead of forwarding the nth request that matches. Then
 * checks that an invoice fails, and that the same command completes the table.
 */
export async function runDisturbed(site: VendorSite, table: string, { pattern, nth, disturb }: Disturbance) {
  const disturbed = Promise.withResolvers<unknown>();
  let matches = 0;
  const gateway = createServer((request, response) => {
    const { method, url = '', headers } = request;
    if (pattern.test(`${method} ${url}`) && ++matches === nth)
      return disturbed.resolve(Promise.resolve(disturb(child.pid!)).then(() => response.writeHead(503).end()));
    const target = url.replace(/^\/(\w+)/, (_, service: 'ingest' | 'relay' | 'fold') => site.urls[service]);
    const sent = forward(target, { method, headers }, (got) =>
      got.pipe(response.writeHead(got.statusCode!, got.headers)),
    );
    request.pipe(sent.on('error', () => response.destroy()));
  });
  await once(gateway.listen(0, '127.0.0.1'), 'listening');
  const { port } = gateway.address() as AddressInfo;
  const services = ['ingest', 'relay', 'fold'].map((name) => `--${name} http://127.0.0.1:${port}/${name}`);
  const line = `ingest large.csv --replace --yes --table ${table} ${services.join(' ')}`;
  site.write('large.csv', LARGE);
  await site.succeed(`ingest final.csv --table ${table}`);
  const child = spawn(process.execPath, ['tidemark.mjs', ...line.split(' ')], { cwd: site.folder, env: {} });
  try {
    const [stderr, [code, signal]] = await Promise.all([text(child.stderr), once(child, 'exit'), disturbed.promise]);
    await expectUnbillable(site, table);
    await site.succeed(line);
    expect(await site.sum(table)).toBe('3000,3000');
    return { code, signal, stderr: withoutProgress(stderr).replace(`tidemark ${line}`, 'THE COMMAND') };
  } finally {
    gateway.close().closeAllConnections();
  }
}

async function expectUnbillable(site: VendorSite, table: string): Promise<void> {
  await expect(site.bill(table)).rejects.toThrow(/--replace of \w+ has not finished.*nothing was saved/s);
}
