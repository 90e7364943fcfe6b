import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import path from 'node:path';
import { ServerAbsent, systemPackage } from '@tidemark/tools-services';
import { skipped } from '@tidemark/tools-services/testing';
import { eventually } from '../testing/eventually.ts';
import { ask } from '../testing/http.ts';
import { buildServices } from '../testing/service-process.ts';
import { codeOf, environmentOf, shell } from './recipes.ts';
import { SenderSite } from './sender-site.ts';

/** The folders of Debian's syslog-ng and of its HTTP module, unpacked with their libraries. */
async function syslogNg(): Promise<string[]> {
  const libraries = /^lib(ivykis|net1|json-c|wrap|cap2|glib|pcre|curl4)/;
  const core = await systemPackage('syslog-ng-core', libraries, process.env);
  return [core, await systemPackage('syslog-ng-mod-http', libraries, process.env)];
}

const foldersWithLibraries = (packages: readonly string[]): string => {
  const files = packages.flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }));
  return [...new Set(files.filter(({ name }) => /\.so\b/.test(name)).map(({ parentPath }) => parentPath))].join(':');
};

const TITLE = 'SND-1, SND-2: syslog-ng repeats a batch; each line is one op, and one that is too large is a reject';

test(
  TITLE,
  async () => {
    const packages = await syslogNg().catch((error: unknown) => {
      if (error instanceof ServerAbsent && !process.env['CI']) return skipped(TITLE, error.message);
      throw error;
    });
    if (packages === undefined) return;
    await buildServices();
    const site = await SenderSite.create();
    try {
      await ship(site, packages);
    } finally {
      await site.remove();
    }
  },
  180_000,
);

async function ship(site: SenderSite, packages: readonly string[]): Promise<void> {
  await shell(site, codeOf('A log shipper', 'sh')[0]!);
  const schema = { properties: { message: { maxLength: 100 } } };
  const table = JSON.parse(await shell(site, 'cat tables/0/tables/logs.json')) as object;
  site.write('tables/0/tables/logs.json', { ...table, schema });
  await site.start('ingest', 'relay');
  // Equal lines are different events.
  const lines = Array.from({ length: 600 }, (_, n) => `"line" ${n % 500} é`);
  site.write('app.log', ['x'.repeat(101), ...lines, ''].join('\n'));
  site.write('syslog-ng.conf', codeOf('A log shipper', 'conf')[0]!);
  site.proxy.loseNext();

  const own = (name: string): string => path.join(site.folder, name);
  const folders = foldersWithLibraries(packages);
  const files = ['-f', own('syslog-ng.conf'), '-R', own('persist'), '-p', own('pid'), '-c', own('control')];
  const shipper = spawn(
    path.join(packages[0]!, 'usr/sbin/syslog-ng'),
    ['-F', '--no-caps', `--module-path=${folders}`, ...files],
    {
      env: { ...environmentOf(site), LOG_FILE: own('app.log'), LD_LIBRARY_PATH: folders },
      stdio: ['ignore', 'inherit', 'inherit'],
    },
  );
  const ended = once(shipper, 'exit');
  try {
    await eventually(async () => {
      const { head } = await ask<{ head: number }>(`${site.urls.relay}/v1/streams/0.logs/head`);
      expect(head).toBeGreaterThanOrEqual(lines.length);
    }, 55_000);
  } finally {
    shipper.kill();
    await ended;
  }
  expect((await site.records('0.logs')).map(({ message }) => message)).toEqual(lines);
  expect(await site.records('0.logs_rejected')).toMatchObject([{ error: expect.stringMatching(/^\/message: /) }]);
}
