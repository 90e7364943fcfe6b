import { existsSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { hostname } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ADDRESS_IN_USE } from '@tidemark/kernel';
import { withStoreDefaults } from '@tidemark/service-kit/store-defaults';
import type { Stats } from '@tidemark/wire/responses';
import { CONSOLE, type Listener, localUrl, SERVICES } from '../kit/addresses.ts';
import { Api } from '../kit/api.ts';
import type { Call, Command } from '../kit/command.ts';
import { holdFolder, removeHeldFolder } from '../kit/data-folder.ts';
import { deletedTotals, KEEP_THE_OPS } from '../health/deleted-totals.ts';
import { giveTotal, playDemo, type Urls } from './demo.ts';
import { describeEnvFile } from '../config.ts';
import { openInput } from '../input/input.ts';
import { startProblems } from './start-rules.ts';
import { serviceEnv, type Supervised, Supervisor } from './supervisor.ts';
import { healthOf } from '../health/survey.ts';
import { complain, EXIT, Problem, say, usage, withProgress } from '../kit/terminal.ts';
import { welcome } from './welcome.ts';

export const start: Command = {
  summary: 'run relay, ingest, fold-worker and the console until Ctrl-C',
  args: '[FILE]',
  options: { demo: 'instead: post FILE or a sample, wait for the documents, print counts and a total, and exit' },
  notes: [
    'Data is in ./data (TIDEMARK_DATA), logs in its subfolder logs. RELAY_ADDR, INGEST_ADDR, FOLD_ADDR and CONSOLE_ADDR',
    'set the addresses, as host:port. Settings are environment variables, also from ./.env: docs/operating/configuration.md',
  ],
  stopsItself: true,
  run: (call) => (call.flags.has('demo') ? runDemo(call) : serve(call)),
};

export const demo: Command = {
  summary:
    'start temporary services, post FILE or a sample, wait for the documents, print counts and a total, and exit',
  args: '[FILE]',
  notes: [
    'It uses free ports and a temporary folder, unless settings such as TIDEMARK_DATA name others. It does not read ./.env.',
    'It exits with 1 if no record was accepted. It shows a total only if its documents are in a new SQLite file.',
  ],
  stopsItself: true,
  run: runDemo,
};

const THREE: readonly Listener[] = Object.values(SERVICES);

async function serve(call: Call): Promise<number> {
  if (call.args.length > 0) throw usage(`unknown arguments: ${call.args.join(' ')}; only --demo takes a file`);
  const env = serviceEnv();
  const services = [...THREE, CONSOLE];
  // This is printed before the services start, because a setting in the file may be why they fail to.
  if (call.host.envFile && !call.json) say(describeEnvFile(call.host.envFile));
  refuse(startProblems(env, services, { demo: false }));
  const deleted = await deletedTotals(env);
  if (deleted !== null) complain(`${deleted}; ${KEEP_THE_OPS}`);
  // Services on other ports are usually a second set, which must not compete for the console's port.
  const isSecond = THREE.some((service) => !localUrl(service, env).endsWith(`:${service.port}`));
  env.CONSOLE_ADDR ||= await freeAddress(isSecond ? 0 : CONSOLE.port).catch(() => freeAddress(0));
  return supervise(call, env, services, async () => {
    await welcome(call, env, services);
    return new Promise(() => {});
  });
}

async function runDemo(call: Call): Promise<number> {
  const env = serviceEnv();
  const addresses = await Promise.all(THREE.map(() => freeAddress(0)));
  for (const [at, { setting }] of THREE.entries()) env[setting] ||= addresses[at];
  const own = env.TIDEMARK_DATA ? null : path.join('data', `demo-${Date.now()}-${process.pid}`);
  if (own !== null) env.TIDEMARK_DATA = own;
  refuse(startProblems(env, THREE, { demo: true }));
  const [file] = call.args;
  const input = file === undefined ? undefined : openInput(file, call.flags.has('demo') ? '--demo: ' : '');
  const tables = giveTotal(env, input === undefined);
  // Ingest does not get this folder. It would miss it at a later start on the same data, and take no events.
  const services = THREE.map((service) =>
    service === SERVICES.fold && tables !== null ? { ...service, env: { TIDEMARK_TABLES_DIR: tables } } : service,
  );
  try {
    const code = await supervise(call, env, services, () => playDemo(urlsOf(env), input, call.json));
    if (own !== null) removeHeldFolder(own);
    return code;
  } catch (error) {
    if (own !== null && existsSync(own)) complain(`the demo left its data and logs in ${own}`);
    throw error;
  } finally {
    if (tables !== null) rmSync(tables, { recursive: true });
  }
}

function refuse(problems: readonly string[]): void {
  if (problems.length > 0) throw new Problem(problems);
}

async function freeAddress(wanted: number): Promise<string> {
  const server = createServer();
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(wanted, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return `127.0.0.1:${port}`;
}

const folderOf = (env: NodeJS.ProcessEnv): string => withStoreDefaults(env).TIDEMARK_DATA;

const urlsOf = (env: NodeJS.ProcessEnv): Urls => ({
  relay: localUrl(SERVICES.relay, env),
  ingest: localUrl(SERVICES.ingest, env),
  fold: localUrl(SERVICES.fold, env),
});

/** Runs the services until `work` has ended, one of them has died or the user asks to stop. */
async function supervise(
  call: Call,
  env: NodeJS.ProcessEnv,
  services: readonly Supervised[],
  work: () => Promise<number>,
): Promise<number> {
  const apps = await call.host.apps();
  if (call.host.image !== undefined)
    throw new Problem('an image has only one service: run this command from the npm package or a checkout');
  await holdFolder(folderOf(env));
  const supervisor = new Supervisor(call.host, env);
  const ended = Promise.race([stopRequested(call, supervisor), supervisor.failed]);
  const logs = path.join(folderOf(env), 'logs');
  let code: number = EXIT.ok;
  try {
    const isReady = await withProgress(
      (report) => {
        report('starting the services');
        const started = Promise.all(services.map((service) => supervisor.start(service, apps, logs, report)));
        return Promise.race([started, ended]);
      },
      call.json ? process.stderr : process.stdout,
    );
    if (isReady) code = (await Promise.race([work(), ended])) ?? code;
  } catch (error) {
    // A request can fail because a service died, which is noticed a moment later: the death is the error to report
    // then.
    const cause: unknown = await Promise.race([supervisor.failed.catch((death: unknown) => death), sleep(1000, error)]);
    await supervisor.stop();
    throw await explained(cause, new Api('relay', urlsOf(env).relay));
  }
  refuse(await supervisor.stop());
  if (!call.json) say('stopped');
  return code;
}

/** A port is usually taken by a start in another folder, whose lock we cannot see. */
async function explained(cause: unknown, relay: Api): Promise<unknown> {
  if (!(cause instanceof Problem && cause.message.includes(ADDRESS_IN_USE))) return cause;
  if ((await healthOf(relay, 3000)).error !== null) return cause;
  // A relay that checks tokens does not tell, and the pid of one in a container means nothing here.
  const stats = await relay.request<Stats>('GET', '/v1/stats').catch(() => null);
  const lookup = process.platform === 'win32' ? 'netstat -ano' : `lsof -i :${new URL(relay.url).port}`;
  const who = stats?.host === hostname() ? `pid ${stats.pid}` : `${lookup} shows the pid`;
  const fix = `stop it (${who}), or set RELAY_ADDR, INGEST_ADDR and FOLD_ADDR`;
  return new Problem([...cause.lines, `Tidemark is already running at ${relay.url}: ${fix}`]);
}

/**
 * One request to stop can arrive as two signals: npm forwards a Ctrl-C that the terminal also sent to us, and a signal
 * to the whole process group reaches us twice. Both arrive within this time.
 */
const ECHO_MS = 300;

/** Resolves at the first request to stop. A second signal ends everything at once. */
function stopRequested({ host, json }: Call, supervisor: Supervisor): Promise<undefined> {
  const stop = Promise.withResolvers<undefined>();
  let firstMs: number | undefined;
  const signalled = () => {
    stop.resolve(undefined);
    firstMs ??= performance.now();
    if (performance.now() - firstMs <= ECHO_MS) return;
    supervisor.kill();
    complain('stopped immediately');
    process.exit(EXIT.failed);
  };
  process.on('SIGINT', signalled).on('SIGTERM', signalled);
  host.orphaned.addEventListener('abort', () => stop.resolve(undefined));
  if (host.orphaned.aborted) stop.resolve(undefined);
  return stop.promise.finally(() => json || say('stopping'));
}
