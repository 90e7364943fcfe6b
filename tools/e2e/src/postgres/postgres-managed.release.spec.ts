/**
 * The databases of released builds on a managed server: what this build adds to them, and that those builds still open
 * them.
 */
import { until } from '@tidemark/kernel/testing';
import { LAST_RELEASE, SECOND_RELEASE } from '@tidemark/tools-services';
import { AS_AURORA, serverTests } from '@tidemark/tools-services/testing';
import { pushOf } from '../testing/monitored-services.ts';
import { query } from '../testing/postgres-address.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { onPostgres } from '../upgrade/own-database.ts';
import { start } from '../upgrade/start-build.ts';
import { FAIL_OVER, PUBLISH_ALL, withoutReplicaIdentity } from './managed.ts';

const CASE_MS = 300_000;
const SERVICES = ['relay', 'ingest', 'fold-worker'] as const;
const postgresTest = serverTests('postgres');
let second: string;
let last: string;

beforeAll(async () => {
  [second, last] = await Promise.all([buildRelease(SECOND_RELEASE), buildRelease(LAST_RELEASE), buildServices()]);
}, CASE_MS);

const startAll = (build: string, settings: NodeJS.ProcessEnv) =>
  Promise.all(SERVICES.map((name) => start(build, name, settings)));

/** The settings for a new role that may change rows, and nothing else. */
async function asOtherRole(settings: NodeJS.ProcessEnv, role: string): Promise<NodeJS.ProcessEnv> {
  const url = new URL(settings.DATABASE_URL!);
  const grant = `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO ${role}`;
  await query(url.href, `CREATE ROLE ${role} LOGIN`, grant);
  url.username = role;
  return { ...settings, DATABASE_URL: url.href };
}

postgresTest(
  'OPS-5: the owner gives the tables of the second release replica identities, and the last release goes on with them',
  async ({ endpoint }) => {
    const stores = await onPostgres(endpoint);
    const [settings, url] = [{ ...stores, TIDEMARK_STORE: 'postgres' }, stores.DATABASE_URL!];
    const old = await startAll(second, settings);
    await old[0]!.ask('/streams/s/ops', pushOf('a'));
    for (const { service } of old) await service.stop();
    await query(url, PUBLISH_ALL);
    expect(await withoutReplicaIdentity(url)).toHaveLength(4);

    const [relay] = await startAll(current, settings);
    expect(await withoutReplicaIdentity(url)).toEqual([]);
    await relay!.ask('/streams/s/ops', pushOf('b'));
    const [again] = await startAll(last, settings);
    await again!.ask('/streams/s/ops', pushOf('c'));
    // No build has taken the log for a copy.
    expect(JSON.parse(await relay!.ask('/streams/s/ops')).next).toBe(3);

    await query(url, FAIL_OVER);
    await again!.ask('/streams/s/ops', pushOf('d'));
    await relay!.ask('/streams/s/ops', pushOf('e'));
    expect(await relay!.idsIn('s')).toEqual([...'abcde']);
  },
  CASE_MS,
);

postgresTest(
  'OPS-1: another role names the missing replica identity, and is not ready when a failover needs it',
  async ({ endpoint }) => {
    const stores = await onPostgres(endpoint);
    const url = stores.DATABASE_URL!;
    await (await start(second, 'relay', stores)).service.stop();
    const relay = await start(current, 'relay', await asOtherRole(stores, 'published'));
    expect(relay.service.warnings().join()).toMatch(/op_store_format has no replica identity.* the owner/);
    await relay.ask('/streams/s/ops', pushOf('a'));

    await query(url, PUBLISH_ALL, FAIL_OVER);
    await until(async () => (await relay.ask('/readyz')).includes('a timeline cannot begin'));
    await relay.service.logs(({ reason }) => String(reason).includes('REPLICA IDENTITY FULL'));
    await query(url, 'ALTER TABLE op_store_format REPLICA IDENTITY FULL');
    await relay.ask('/streams/s/ops', pushOf('b'));
    expect(await relay.idsIn('s')).toEqual([...'ab']);
    await until(async () => (await fetch(`${relay.url}/readyz`)).ok);
  },
  CASE_MS,
);

postgresTest(
  'LIF-12: a log of the second release that was moved to Aurora needs its owner once, and begins a timeline',
  async ({ endpoint }) => {
    const stores = await onPostgres(endpoint);
    const old = await start(second, 'relay', stores);
    await old.ask('/streams/s/ops', pushOf('a'));
    await old.service.stop();
    await query(stores.DATABASE_URL!, AS_AURORA);
    const other = await asOtherRole(stores, 'moved');
    await expect(start(current, 'relay', other)).rejects.toThrow(/refuses a function .* as the owner of its tables/);

    await (await start(current, 'relay', stores)).service.stop();
    const relay = await start(current, 'relay', other);
    await relay.ask('/streams/s/ops', pushOf('b'));
    expect(await relay.idsIn('s')).toEqual([...'ab']);
    expect(JSON.parse(await relay.ask('/streams/s/ops')).next).toBeGreaterThan(1e15);
    expect(await relay.ask('/readyz')).toContain('RELAY_RESTORED');
  },
  CASE_MS,
);
