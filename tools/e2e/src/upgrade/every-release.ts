/** Cases that hold for every release. Each takes the folder of its build. */
import { connectRelay } from '@tidemark/libs-client';
import { anOp } from '@tidemark/op-store/testing';
import { run } from '@tidemark/tools-services';
import { encodePush } from '@tidemark/wire';
import { ask, pullAll } from '../testing/http.ts';
import { type Installation, start, untilFloor } from '../testing/lifetime-drill.ts';
import { newFolder } from '../testing/lifetime-places.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { current, runWithClient } from '../testing/release.ts';

export const NO_LIFETIME: NodeJS.ProcessEnv = {
  TIDEMARK_ARCHIVE: undefined,
  RELAY_RETENTION_FILE: undefined,
  RELAY_RETENTION_SECS: undefined,
};

/** The same log, in settings that the relay of every release knows. */
export const forReleased = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => ({
  ...env,
  ...NO_LIFETIME,
  TIDEMARK_STORE: undefined,
  RELAY_STORE: env.RELAY_STORE ?? env.TIDEMARK_STORE,
});

/** An op and a document in the stream `s` for each letter. */
export const pushEvents = (relay: string, ids: string): Promise<unknown> =>
  ask(
    `${relay}/streams/s/ops`,
    encodePush([...ids].map((id) => anOp({ opId: id, domain: 'event', targetId: id, field: 'body', value: '{}' }))),
  );

/** The command of one build reads what the demo has left in the services of another. */
export async function commandWorksWith(command: string, services: string): Promise<void> {
  const TIDEMARK_DATA = newFolder();
  const relay = (await start('relay', { TIDEMARK_DATA, RELAY_ADDR: '127.0.0.1:0' }, services)).url;
  const ingest = (await start('ingest', { TIDEMARK_DATA, INGEST_ADDR: '127.0.0.1:0' }, services)).url;
  const fold = (await start('fold-worker', { TIDEMARK_DATA, FOLD_ADDR: '127.0.0.1:0' }, services)).url;
  const [RELAY_ADDR, INGEST_ADDR, FOLD_ADDR] = [relay, ingest, fold].map((url) => new URL(url).host);
  const env = { ...process.env, RELAY_ADDR, INGEST_ADDR, FOLD_ADDR };
  const firstRow = async (line: string) => {
    const { code, stdout, stderr } = await operatorCommand('tidemark', env, command)(...line.split(' '), '--json');
    expect({ line, code, stderr }).toMatchObject({ code: 0 });
    return JSON.parse(stdout.split('\n')[0]!);
  };
  // `tidemark demo` would start services of its own.
  const demo = `import('./apps/cli/src/start/demo.ts').then(({ playDemo }) => playDemo(${JSON.stringify({ relay, ingest, fold })}, undefined, true))`;
  const played = await run(process.execPath, ['--eval', demo], { cwd: current });
  expect(JSON.parse(played)).toMatchObject({ accepted: 1000, folded: 1000 });
  expect(await firstRow('status')).toMatchObject({ streams: [{ stream: '0.events', head: 1000, lag: 0 }] });
  expect(await firstRow('tail 0.events --last 1 --limit 1')).toMatchObject({ target_id: 'order-1000' });
  expect(await firstRow('pull 0.events --since 1 --limit 1')).toMatchObject({ target_id: 'order-2' });
  expect(await firstRow('documents 0.events events order-7')).toMatchObject({ id: 'order-7' });
  expect(await firstRow('fold mark 0.events')).toMatchObject({ folded_through: 1000 });
}

/** Reads in every way up to the op with the given id, pushes those ops again, and prints what it got. */
const RELEASED_CLIENT = `
  import { connectRelay, worldOf } from './client/exact.js';
  const [url, since, last] = process.argv.slice(1);
  const relay = connectRelay({ url, ...worldOf(globalThis), retry: { attemptsMax: 1 } });
  for (const way of ['pages', 'tail', 'events']) {
    const ops = [];
    for await (const page of relay[way]('s', BigInt(since), { limit: 2 })) if (ops.push(...page.ops) && ops.at(-1).opId === last) break;
    console.log(ops.map(({ opId }) => opId).join(''), (await relay.push('s', ops)).kind);
  }`;

/** This build continues, cuts and restores the log of a release, and the release's client reads it. */
export async function continuesLogOf(released: string, { env, copy }: Installation): Promise<void> {
  const reads = async (url: string, since: number, ids: string) => {
    const printed = await runWithClient(released, RELEASED_CLIENT, url, String(since), ids.at(-1)!);
    expect(printed.split('\n')).toEqual(Array(3).fill(`${ids} pushed`));
  };
  for (const [ids, settings, build] of [
    ['ab', forReleased(env), released],
    ['abcd', { ...env, RELAY_RETENTION_FILE: undefined }, current],
  ] as const) {
    const { url, service } = await start('relay', settings, build);
    await pushEvents(url, ids);
    expect((await pullAll(url, 's')).cursor).toBe(ids.length);
    await service.stop();
  }
  const relay = await start('relay', env);
  await untilFloor(relay.url, 3);
  const restored = await copy(relay.service);
  await pushEvents(relay.url, 'x');
  await reads(relay.url, 0, 'abcdx');
  await relay.close();
  const { url } = await start('relay', { ...restored, RELAY_STRICT_CURSOR: '1' });
  await pushEvents(url, 'efg');
  await reads(url, 5, 'efg');
  await reads(url, 0, 'abcdefg');
  expect((await pullAll(url, 's')).ops).toHaveLength(7);
}

/** Pushes 40 ops at once to each of two streams, twice, and prints the kinds of the outcomes. */
const CONCURRENT_CLIENT = `
  const [client, url, op] = process.argv.slice(1);
  const { connectRelay, worldOf } = await import(client);
  const relay = connectRelay({ url, ...worldOf(globalThis), retry: { attemptsMax: 1 } });
  const push = (stream, n) => relay.push(stream, [{ ...JSON.parse(op), opId: String(n), lamport: 1n, site: 1n }]);
  for (const from of [0, 40]) {
    const pushes = Array.from({ length: 40 }, (_, n) => [push('s', from + n), push('t', from + n)]);
    console.log(...new Set((await Promise.all(pushes.flat())).map(({ kind }) => kind)));
  }`;

/** The client of one build pushes to the relay of another. */
export async function clientPushes(client: string, relay: string): Promise<void> {
  const ids = Array.from({ length: 80 }, (_, n) => String(n)).toSorted();
  const op = JSON.stringify({ ...anOp(), lamport: 1, site: 1 });
  const entry = client === current ? './libs/client/index.ts' : './client/exact.js';
  const { url } = await start('relay', { TIDEMARK_DATA: newFolder(), RELAY_ADDR: '127.0.0.1:0' }, relay);
  expect(await runWithClient(client, CONCURRENT_CLIENT, entry, url, op)).toBe('pushed\npushed');
  const pages = await Promise.all(['s', 't'].map((stream) => connectRelay({ url }).pull(stream, 0n)));
  expect(pages.map(({ ops }) => ops.map(({ opId }) => opId).toSorted())).toEqual([ids, ids]);
}
