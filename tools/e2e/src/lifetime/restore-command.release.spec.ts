/** What follows the restore or failover of a database. restore-command.all.spec.ts has the backups of SQLite. */
import { until } from '@tidemark/kernel/testing';
import { someOps } from '@tidemark/op-store/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { pullAll, push } from '../testing/http.ts';
import { onPostgres, start, untilFloor } from '../testing/lifetime-drill.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { buildServices } from '../testing/service-process.ts';

const CASE_MS = 180_000;
const postgresTest = serverTests('postgres');
beforeAll(buildServices, CASE_MS);

postgresTest(
  'LIF-24: a restore in place is refused while a relay or a fold-worker uses Postgres',
  async ({ endpoint }) => {
    const { env } = await onPostgres(endpoint);
    for (const name of ['relay', 'fold-worker'] as const) {
      const running = await start(name, env);
      const said = await operatorCommand('tidemark', { ...process.env, ...env })('restore', '--in-place');
      expect(said).toMatchObject({
        code: 1,
        stderr: expect.stringMatching(/^nothing was restored: .*stop the services/),
      });
      await running.close();
    }
  },
  CASE_MS,
);

postgresTest(
  'LIF-26: with RELAY_AUTO_RECOVER the relays of a successor erase without a person, and without it they refuse',
  async ({ endpoint }) => {
    const { env, copy } = await onPostgres(endpoint);
    const relay = await start('relay', env);
    await push(relay.url, 's', someOps(3, 'a'));
    await untilFloor(relay.url, 2);
    await relay.service.stop();
    const successor = await copy(relay.service);
    const erase = async (url: string) => (await fetch(`${url}/v1/streams/s`, { method: 'DELETE' })).status;
    const plain = await start('relay', successor);
    expect(await erase(plain.url)).toBe(409);
    await Promise.all([1, 2].map(() => start('relay', { ...successor, RELAY_AUTO_RECOVER: 'on' })));
    await until(async () => (await erase(plain.url)) !== 409, 50);
    expect((await pullAll(plain.url, 's')).ops).toEqual([]);
  },
  CASE_MS,
);
