import { cp, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { root } from '@tidemark/tools-compose-test';
import { findProgram, run } from '@tidemark/tools-services';
import { AUTHORIZATION } from './client.ts';
import { type Cluster, PORTS, TIDEMARK } from './cluster.ts';
import type { Fault } from './faults.ts';

const COMMAND = path.join(root, 'tools/launcher/tidemark.mjs');
const SCRIPT = path.join(root, 'docs/examples/deploy/helm-upgrade.sh');
const WITH_TABLES = `${TIDEMARK},app.kubernetes.io/component in (ingest,fold-worker)`;
const CALLS = [
  { event_id: 'right', customer: 'acme', time: '2026-03-30T09:00:00Z', price: 7 },
  { event_id: 'wrong', customer: 'acme', time: '2026-03-30T09:00:00Z', price: 1000 },
];

/** A void must be in effect as soon as the manual's script has deployed it. */
export const voidedEvents: Fault = {
  name: 'a void, its upgrade, and an invoice at once',
  mayFail: 'none',
  async run(cluster) {
    const folder = await mkdtemp(path.join(tmpdir(), 'tidemark-deploy-'));
    try {
      await symlink(path.join(root, 'docker'), path.join(folder, 'docker'));
      await cp(path.join(root, 'docker/settings/0'), path.join(folder, 'tables/0'), { recursive: true });
      await writeFile(path.join(folder, 'values.yaml'), '{}');
      await writeFile(path.join(folder, 'calls.json'), JSON.stringify(CALLS));
      await voidAndBill(cluster, folder);
    } finally {
      await rm(folder, { recursive: true });
    }
  },
};

async function voidAndBill(cluster: Cluster, folder: string): Promise<void> {
  const tidemark = (line: string) => runCommand(cluster, folder, line.split(' '));
  await tidemark('table add calls');
  await tidemark('table total calls usage --by customer --every day --time time --sum price');
  await upgrade(cluster, folder);
  await tidemark('ingest calls.json --table calls --wait');
  await tidemark('table void calls --where {"event_id":"wrong"} --reason mistake --yes');

  const oldPods = await cluster.pods(WITH_TABLES);
  await upgrade(cluster, folder);
  const remaining = await cluster.kubectl('get', 'pods', '--ignore-not-found', ...oldPods.map(({ name }) => name));
  if (remaining !== '') throw new Error(`pods that started with the old table file still run:\n${remaining}`);

  const invoice = await tidemark('invoice calls usage invoices --by customer --month 2026-03 --first --csv');
  if (!/\bacme,1,7$/m.test(invoice)) throw new Error(`expected one event with a price of 7, but got:\n${invoice}`);
}

async function upgrade({ env, namespace }: Cluster, folder: string): Promise<void> {
  const helm = await findProgram('helm', env);
  if ('kind' in helm) throw new Error(helm.reason);
  const PATH = [path.dirname(helm.file), env['PATH']].join(path.delimiter);
  const args = [SCRIPT, '--namespace', namespace, '--reset-then-reuse-values'];
  await run('bash', args, { cwd: folder, env: { ...env, PATH } });
}

/** Each command gets its own forwarded ports, because a forwarded port closes when its pod is replaced. */
async function runCommand(cluster: Cluster, folder: string, args: readonly string[]): Promise<string> {
  const abort = new AbortController();
  const forward = (app: keyof typeof PORTS) => cluster.forward(`tidemark-${app}`, PORTS[app], abort.signal);
  try {
    const env = {
      PATH: cluster.env['PATH'],
      HOME: folder,
      TIDEMARK_TABLES_DIR: 'tables',
      TIDEMARK_TOKEN: AUTHORIZATION.replace('Bearer ', ''),
      RELAY_ADDR: new URL(await forward('relay')).host,
      INGEST_ADDR: new URL(await forward('ingest')).host,
      FOLD_ADDR: new URL(await forward('fold-worker')).host,
    };
    return await run(process.execPath, [COMMAND, ...args], { cwd: folder, env });
  } finally {
    abort.abort();
  }
}
