// `npm start` or `tidemark start` restarts the services in the background and waits for readiness. On a page without
// either, they start first. `postgres://` URLs of localhost, `nats://localhost:4222` and `http://localhost:8000`
// (DynamoDB Local) are mapped to test servers, and all other ports of localhost to free ones.
//
// The tutorial's steps end where the browser begins; `todo.release.spec.ts` and `todo-gateway.release.spec.ts` test the
// rest.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import {
  killTree,
  missingLine,
  run,
  type ServiceName,
  type Services,
  startServices,
  type Step,
  stepsOfPage,
} from '@tidemark/tools-services';
import { inGitCheckout, skipped } from '@tidemark/tools-services/testing';
import { freePorts, hardKill, newSite, type Site } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

/** The billing guide waits up to two minutes for its cutoff. */
const STEPS_MS_MAX = 240_000;

/** How the manual names each server. */
const SERVERS: Readonly<Record<ServiceName, RegExp>> = {
  postgres: /postgres(?:ql)?:\/\/[^\s@]+@(?:localhost|127\.0\.0\.1)(?::\d+)?\/\w+/g,
  nats: /nats:\/\/(?:localhost|127\.0\.0\.1):4222/g,
  dynamodb: /http:\/\/(?:localhost|127\.0\.0\.1):8000/g,
};
const DEFAULT_PORTS = { RELAY_ADDR: '8787', INGEST_ADDR: '8788', FOLD_ADDR: '8789', CONSOLE_ADDR: '8790' };

/** Provides what a page expects its reader to have. The steps will begin in the folder. */
export type Preparation = (folder: string) => Promise<Prepared>;

export interface Prepared {
  /** Why this machine cannot run the page. */
  readonly absent?: string;
  /** Ports and placeholders of the page, with what replaces them. The steps must use each one. */
  readonly words?: Readonly<Record<string, string>>;
  /** Bash that is read after shell.sh, and the variables that it needs. */
  readonly shell?: string;
  readonly env?: NodeJS.ProcessEnv;
  stop?(): Promise<void>;
}

/** Declares a test for each page, given by its path in the repository. */
export function firstStepsTests(pages: readonly string[], preparations: Record<string, Preparation> = {}): void {
  beforeAll(buildServices, 300_000);
  test.each(pages)(
    'the first steps of %s run as written',
    (page) => runSteps(page, stepsOfPage(root, page), preparations[page]),
    STEPS_MS_MAX + 180_000,
  );
}

/** Runs the steps in one shell. Rejects, with all that was printed, if one fails or does not print its output. */
export async function runSteps(page: string, steps: readonly Step[], prepare?: Preparation): Promise<void> {
  if (steps.length === 0) throw new Error(`${page} has no block "sh first-steps"`);
  const commands = steps.map((step) => step.commands).join('');
  const needed = (Object.keys(SERVERS) as ServiceName[]).filter((name) => commands.search(SERVERS[name]) >= 0);
  // The steps use the default names of tables, so they get no emulator that the environment names.
  const env = { ...process.env, DYNAMODB_ENDPOINT: '' };
  const servers = await startServices({ ...Object.fromEntries(needed.map((name) => [name, true])), env });
  const site = await newSite();
  let prepared: Prepared = {};
  try {
    const absent = needed.map((name) => servers[name]).find((server) => server.kind === 'absent');
    if (absent !== undefined) return skipped(`the first steps of ${page}`, absent.reason);
    mkdirSync(readerFolder(site));
    prepared = (await prepare?.(readerFolder(site))) ?? {};
    if (prepared.absent !== undefined) return skipped(`the first steps of ${page}`, prepared.absent);
    // Without the port of its bucket, for example, a page would send requests to AWS.
    const unused = Object.keys(prepared.words ?? {}).find((word) => !commands.includes(word));
    if (unused !== undefined) throw new Error(`${page}: the steps do not use ${unused}, which the test replaces`);
    await runInSite(page, steps, site, await addressMap(commands, servers, prepared), prepared);
    if (page === 'README.md' && inGitCheckout('git ignores what the first steps write'))
      expect(await findUnignored(readerFolder(site))).toEqual([]);
  } finally {
    await Promise.all([servers.stop(), prepared.stop?.()]);
    site.remove();
  }
}

/** It has the name that a clone gets. */
const readerFolder = (site: Site): string => path.join(site.folder, 'tidemark');

/** Returns the files that the steps have written, and that `git status` and the formatter would see in a checkout. */
async function findUnignored(folder: string): Promise<string[]> {
  const options = { cwd: folder, env: { PATH: process.env.PATH } };
  await run('git', ['init', '--quiet'], options);
  const listed = await run('git', ['ls-files', '--others', `--exclude-from=${path.join(root, '.gitignore')}`], options);
  const isExample = (file: string): boolean => file.startsWith('docs/examples/') && existsSync(path.join(root, file));
  return listed.split('\n').filter((file) => !isExample(file));
}

type AddressMap = (text: string) => string;

/** Replaces the manual's servers and the prepared words, and each other port of localhost by a free one. */
async function addressMap(commands: string, servers: Services, { words }: Prepared): Promise<AddressMap> {
  const ofServers = new RegExp(
    Object.entries(SERVERS)
      .map(([name, { source }]) => `(?<${name}>${source})`)
      .join('|'),
    'g',
  );
  const named = commands.replace(ofServers, '').match(/(?<=(?:localhost|127\.0\.0\.1):)\d+/g) ?? [];
  const ports = [...new Set([...Object.values(DEFAULT_PORTS), ...named])];
  const free = await freePorts(ports.length);
  const replacements = { ...Object.fromEntries(ports.map((port, at) => [port, String(free[at])])), ...words };
  const anyWord = new RegExp(`\\b(?:${Object.keys(replacements).join('|')})\\b`, 'g');
  const endpointOf = (url: string): string => {
    const name = (Object.keys(SERVERS) as ServiceName[]).find((one) => url.search(SERVERS[one]) === 0)!;
    return servers[name].kind === 'absent' ? url : servers[name].endpoint;
  };
  return (text) => text.replace(anyWord, (word) => replacements[word]!).replace(ofServers, endpointOf);
}

async function runInSite(
  page: string,
  steps: readonly Step[],
  site: Site,
  mapped: AddressMap,
  prepared: Prepared,
): Promise<void> {
  const notes = site.folder;
  const folder = readerFolder(site);
  copyExamples(folder, mapped);
  const script = steps.map(
    ({ line, commands, output }) =>
      `exec >"$STEPS_NOTES/${line}" 2>&1\nSTEP_SHOWS_OUTPUT=${output.length > 0}\n${mapped(commands)}`,
  );
  // A page that starts no services is about an installation that runs already.
  if (!steps.some(({ commands }) => /\b(npm|tidemark) start\b/.test(commands))) script.unshift('tidemark start');
  const shell = readFileSync(path.join(import.meta.dirname, 'shell.sh'), 'utf8') + mapped(prepared.shell ?? '');
  writeFileSync(path.join(notes, 'steps.sh'), [shell, ...script, 'stop_services', ': >"$STEPS_NOTES/end"'].join('\n'));
  const env = { ...environmentOf(notes, mapped), ...prepared.env };
  const ended = await runShell(path.join(notes, 'steps.sh'), folder, env);

  const has = (name: string | number): boolean => existsSync(path.join(notes, String(name)));
  const printed = (name: string | number): string =>
    has(name) ? readFileSync(path.join(notes, String(name)), 'utf8') : '';
  const begun = steps.filter(({ line }) => has(line));
  const transcript = begun.map(({ line, commands }) => `--- line ${line}\n${commands}--- printed\n${printed(line)}`);
  const failure = (line: number, what: string): Error =>
    new Error(`${page}:${line}: ${what}\n${transcript.join('')}--- the services printed\n${printed('services')}`);
  if (!has('end')) throw failure(begun.at(-1)?.line ?? 1, `the step ${ended}`);
  for (const { line, output } of steps) {
    const missing = missingLine(output.map(mapped), printed(line));
    if (missing !== null) throw failure(line, `the step did not print: ${missing}`);
  }
}

function copyExamples(folder: string, mapped: AddressMap): void {
  const examples = path.join(folder, 'docs/examples');
  mkdirSync(examples, { recursive: true });
  cpSync(path.join(root, 'docs/examples'), examples, { recursive: true });
  for (const name of readdirSync(examples, { recursive: true, encoding: 'utf8' })) {
    const file = path.join(examples, name);
    if (/\.(m?js|ts|json)$/.test(name)) writeFileSync(file, mapped(readFileSync(file, 'utf8')));
  }
}

/** Has no settings, contexts or credentials of the person who runs the test. */
function environmentOf(notes: string, mapped: AddressMap): NodeJS.ProcessEnv {
  const addresses = Object.entries(DEFAULT_PORTS).map(([name, port]) => [name, `127.0.0.1:${mapped(port)}`]);
  return {
    ...Object.fromEntries(addresses),
    PATH: `${path.dirname(process.execPath)}${path.delimiter}${process.env.PATH}`,
    HOME: notes,
    AWS_EC2_METADATA_DISABLED: 'true',
    STEPS_LAUNCHER: path.join(root, 'tools/launcher'),
    STEPS_NOTES: notes,
  };
}

/** Resolves to how the shell ended. Nothing that it has started keeps running. */
async function runShell(script: string, cwd: string, env: NodeJS.ProcessEnv): Promise<string> {
  const shell = spawn('bash', [script], { cwd, env, stdio: 'ignore', detached: true });
  await once(shell, 'spawn');
  const timer = setTimeout(() => killTree(shell.pid!), STEPS_MS_MAX);
  const [code] = (await once(shell, 'exit')) as [number | null];
  clearTimeout(timer);
  // Its process group has what the steps have sent to the background.
  hardKill(-shell.pid!);
  return code === null ? `did not end within ${STEPS_MS_MAX / 1000} s` : `ended the shell with exit code ${code}`;
}
