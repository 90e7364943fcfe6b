/**
 * The services on a server as providers run it: published, without the functions of its log, and with rotated
 * passwords.
 */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { AS_AURORA, serverTests } from '@tidemark/tools-services/testing';
import { newFolder } from '../testing/lifetime-places.ts';
import { pushOf } from '../testing/monitored-services.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { query } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import { start } from '../upgrade/start-build.ts';
import { current } from '../testing/release.ts';
import { FAIL_OVER, PUBLISH_ALL, withoutReplicaIdentity } from './managed.ts';

beforeAll(buildServices, 120_000);

const postgresTest = serverTests('postgres');

const SERVICES = ['relay', 'ingest', 'fold-worker'] as const;

postgresTest(
  'OPS-1, LIF-12: the services run on a managed server, through a failover and a new password',
  async ({ endpoint }) => {
    const { rows } = await query(endpoint, 'SHOW hba_file');
    await query(
      endpoint,
      `CREATE ROLE app LOGIN PASSWORD 'first'; GRANT CREATE ON SCHEMA public TO app; ${PUBLISH_ALL}; ${AS_AURORA}`,
      `COPY (VALUES ('host all app 127.0.0.1/32 scram-sha-256'), ('host all all 127.0.0.1/32 trust')) TO '${rows[0].hba_file}'`,
      'SELECT pg_reload_conf()',
    );
    const DATABASE_URL_FILE = path.join(newFolder(), 'url');
    const mount = (password: string) =>
      writeFileSync(DATABASE_URL_FILE, endpoint.replace('postgres@', `app:${password}@`));
    mount('first');
    const settings = { TIDEMARK_STORE: 'postgres', DATABASE_URL_FILE, TIDEMARK_STORE_GRACE_SECS: '0' };
    const archive = { TIDEMARK_ARCHIVE: `file://${newFolder()}` };
    const services = await Promise.all(SERVICES.map((name) => start(current, name, { ...settings, ...archive })));
    const relay = services[0]!;
    expect(await withoutReplicaIdentity(endpoint)).toEqual([]);

    const doctor = await operatorCommand('tidemark')('doctor', '--relay', relay.url);
    expect(doctor.stdout).toMatch(/relay: this Postgres, like Aurora, .*RELAY_RESTORED/s);

    await relay.ask('/streams/s/ops', pushOf('a'));
    await query(endpoint, FAIL_OVER);
    await relay.ask('/streams/s/ops', pushOf('b'));

    await query(
      endpoint,
      `ALTER ROLE app PASSWORD 'second'`,
      `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'`,
    );
    for (const { ask } of services)
      await until(async () => (await ask('/readyz')).includes('no longer accepts the user or the password'));
    const refused = await fetch(`${relay.url}/streams/s/ops`, pushOf('x'));
    expect([refused.status, refused.headers.get('tidemark-outcome')]).toEqual([503, 'not-done']);
    mount('second');
    for (const { url } of services) await until(async () => (await fetch(`${url}/readyz`)).ok);
    await relay.ask('/streams/s/ops', pushOf('c'));
    expect(await relay.idsIn('s')).toEqual([...'abc']);
    expect(relay.service.warnings().filter((line) => line.includes('RELAY_RESTORED'))).toHaveLength(1);
  },
  120_000,
);
