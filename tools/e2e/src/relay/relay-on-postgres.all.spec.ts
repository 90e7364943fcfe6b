import { setTimeout as after } from 'node:timers/promises';
import { SeededRandom } from '@tidemark/kernel/testing';
import { anOp } from '@tidemark/op-store/testing';
import { decodePage, encodePush } from '@tidemark/wire';
import { type PresentService, serverTests } from '@tidemark/tools-services/testing';
import { post } from '../testing/http.ts';
import { RelayProcess } from '../testing/relay-process.ts';
import { buildServices } from '../testing/service-process.ts';

beforeAll(buildServices);

const postgresTest = serverTests('postgres');
const relays: RelayProcess[] = [];
afterEach(() => Promise.all(relays.splice(0).map((relay) => relay.stop())));

async function start({ endpoint }: PresentService, env: NodeJS.ProcessEnv = {}): Promise<RelayProcess> {
  const relay = await RelayProcess.start({ RELAY_STORE: 'postgres', DATABASE_URL: endpoint, ...env });
  relays.push(relay);
  return relay;
}
const postTo = ({ url }: RelayProcess, path: string, body: string) => post(url + path, body);
const tryPush = (relay: RelayProcess, stream: string, ops: Parameters<typeof anOp>[0][]) =>
  postTo(relay, `/streams/${stream}/ops`, encodePush(ops.map((op) => anOp(op))));

async function pull({ url }: RelayProcess, stream: string): Promise<string[]> {
  const ids: string[] = [];
  for (let since = 0n; ;) {
    const answer = await fetch(`${url}/streams/${stream}/ops?since=${since}`);
    const { ops, next } = decodePage(new Uint8Array(await answer.arrayBuffer()));
    if (next === since) return ids;
    ids.push(...ops.map(({ opId }) => opId));
    since = next;
  }
}

postgresTest(
  'RLY-15, RLY-12: presence, a NUL in a push, and a replica that joins after kill -9 of the relay, over HTTP on Postgres',
  async (postgres) => {
    const relay = await start(postgres);
    expect(
      (await postTo(relay, '/streams/s/machines', '{"machine_id":"m","name":"é","interval_secs":300}')).status,
    ).toBe(204);
    expect(
      (await postTo(relay, '/streams/s/machines', '{"machine_id":"m","name":" ","interval_secs":300}')).status,
    ).toBe(400);
    expect((await postTo(relay, '/streams/s/register', '{"prefix":"aaaa","replica_uuid":"m"}')).status).toBe(200);
    const refused = await tryPush(relay, 's', [{ opId: 'a' }, { opId: 'b', value: 'x\0' }, { opId: 'c' }]);
    expect([refused.status, refused.headers.get('tidemark-outcome')]).toEqual([422, 'partly']);
    expect(await refused.text()).toMatch(/op "b": its value holds U\+0000/);
    expect((await tryPush(relay, 's', [{ opId: 'd' }])).status).toBe(200);
    await relay.stop();
    const next = await start(postgres);
    expect((await tryPush(next, 's', [{ opId: 'd' }, { opId: 'e' }])).headers.get('tidemark-seq')).toBe('3');
    expect(await pull(next, 's')).toEqual(['a', 'd', 'e']);
    expect(await (await fetch(`${next.url}/streams/s/machines`)).json()).toMatchObject({
      machines: [{ machine_id: 'm', name: 'é' }],
    });
    const again = await postTo(next, '/streams/s/register', '{"prefix":"bbbb","replica_uuid":"m"}');
    expect(await again.json()).toEqual({ outcome: 'reassigned', new_prefix: 'aaaa' });
  },
  120_000,
);

postgresTest(
  'a relay that is stopped while it writes holds no other relay up, and when it goes on nothing is doubled or out of order',
  async (postgres) => {
    const [stopped, other] = await Promise.all([start(postgres), start(postgres)]);
    const random = new SeededRandom(46);
    const pushes: string[][] = [];
    for (let round = 0; round < 3; round++) {
      const mine = [0, 1, 2].map((n) => [0, 1, 2].map((k) => `stopped-${round}-${n}-${k}`));
      const value = 'v'.repeat(900_000);
      const under = mine.map((ids) =>
        tryPush(
          stopped,
          'overtaken',
          ids.map((opId) => ({ opId, value })),
        ).catch(() => null),
      );
      await after(random.fraction() * 200);
      stopped.kill('SIGSTOP');
      const theirs = [0, 1, 2].map((n) => [`other-${round}-${n}`]);
      for (const ids of theirs)
        expect(
          (
            await tryPush(
              other,
              'overtaken',
              ids.map((opId) => ({ opId })),
            )
          ).status,
        ).toBe(200);
      stopped.kill('SIGCONT');
      await Promise.all(under);
      for (const ids of mine)
        expect(
          (
            await tryPush(
              other,
              'overtaken',
              ids.map((opId) => ({ opId })),
            )
          ).status,
        ).toBe(200);
      pushes.push(...mine, ...theirs);
    }
    const stored = await pull(other, 'overtaken');
    expect([...stored].sort()).toEqual(pushes.flat().sort());
    for (const ids of pushes) expect(stored.filter((id) => ids.includes(id))).toEqual(ids);
    expect(await pull(stopped, 'overtaken')).toEqual(stored);
  },
  240_000,
);

postgresTest(
  'SEC-1, OPS-6: while Postgres is away refusals and readiness say so, and name neither its address nor its host',
  async (postgres) => {
    const relay = await start(postgres);
    await postgres.server.crash();
    const port = new URL(postgres.endpoint).port;
    const answers = [
      await tryPush(relay, 's', [{ opId: 'x' }]),
      await fetch(`${relay.url}/streams/s/ops`),
      await fetch(`${relay.url}/v1/streams`),
      await postTo(relay, '/streams/s/register', '{"prefix":"aaaa","replica_uuid":"m"}'),
      await fetch(`${relay.url}/readyz`),
    ];
    await postgres.server.restart();
    for (const answer of answers.slice(1)) {
      expect(answer.status).toBe(503);
      const text = await answer.text();
      expect(text).toContain('temporarily unavailable');
      expect(text).not.toMatch(new RegExp(`127\\.0\\.0\\.1|${port}|Postgres`));
    }
  },
  120_000,
);
