import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import path from 'node:path';
import { ServerAbsent } from './absent.ts';
import { OwnFolder } from './own-folder.ts';
import { isThere, onPath, run } from './programs.ts';

// A stable suite keeps its versions, and its Go programs run on older Debians as they are.
const STABLE = 'trixie';
/**
 * The suite for a program that is too old in the stable suite. Its versions change, so only the release check may use
 * it.
 */
export const TESTING = 'forky';
export const DEBIAN_SUITES = [STABLE, TESTING];
const keyring = '/usr/share/keyrings/debian-archive-keyring.gpg';

/**
 * One file of a package of a Debian suite, `usual` or the one that `DEBIAN_SUITE` names, unpacked into a cache folder
 * (`TIDEMARK_CACHE`, default `~/.cache/tidemark`) and kept there. apt works on a private state: needs no root, and the
 * system's apt stays untouched.
 */
export async function debianFile(
  packageName: string,
  file: string,
  env: NodeJS.ProcessEnv,
  usual: string = STABLE,
): Promise<string> {
  const suite = env['DEBIAN_SUITE'] || usual;
  const unpacked = path.join(cacheFolder(env), suite, packageName);
  if (!(await isThere(path.join(unpacked, file)))) await fetchPackage(packageName, suite, unpacked, env);
  return path.join(unpacked, file);
}

async function fetchPackage(
  packageName: string,
  suite: string,
  unpacked: string,
  env: NodeJS.ProcessEnv,
): Promise<void> {
  if (!(await onPath('apt-get', env)) || !(await onPath('dpkg', env))) {
    throw new ServerAbsent(`${packageName} is not on PATH, and there is no apt-get to fetch it with: install it`);
  }
  const folder = await OwnFolder.make(tmpdir(), 'apt');
  const state = folder.path;
  try {
    const apt = await privateApt(state, suite);
    await run('apt-get', [...apt, 'update']);
    await run('apt-get', [...apt, 'download', `${packageName}/${suite}`], { cwd: state });
    const archive = (await readdir(state)).find((name) => name.endsWith('.deb'));
    if (archive === undefined) throw new Error(`apt-get downloaded no package ${packageName}`);
    await run('dpkg', ['-x', path.join(state, archive), path.join(state, 'unpacked')]);
    await putInPlace(path.join(state, 'unpacked'), unpacked);
  } catch (error) {
    throw new ServerAbsent(`${packageName} is not on PATH and could not be fetched: ${(error as Error).message}`);
  } finally {
    await folder.remove();
  }
}

/** apt's options for a state of its own below `state`, which knows one source: the suite on the system's mirror. */
async function privateApt(state: string, suite: string): Promise<string[]> {
  await mkdir(path.join(state, 'lists', 'partial'), { recursive: true });
  await mkdir(path.join(state, 'cache', 'archives', 'partial'), { recursive: true });
  const own = [
    ...['-o', `Dir::State::lists=${path.join(state, 'lists')}`],
    ...['-o', `Dir::Cache=${path.join(state, 'cache')}`],
    ...['-o', 'APT::Sandbox::User=root'],
  ];
  const sources = path.join(state, 'sources.list');
  await writeFile(sources, `deb [signed-by=${keyring}] ${await mirror(own)} ${suite} main\n`);
  return [...own, '-o', `Dir::Etc::sourcelist=${sources}`, '-o', 'Dir::Etc::sourceparts=/dev/null'];
}

/** The Debian mirror that this system's apt uses. With empty package lists apt cannot tell whose a source is. */
async function mirror(own: readonly string[]): Promise<string> {
  const ask = ['indextargets', '--format', '$(REPO_URI)', 'Label: Debian'];
  const known = await run('apt-get', ask);
  if (known) return known.split('\n')[0] ?? '';
  await run('apt-get', [...own, 'update']);
  const [asked] = (await run('apt-get', [...own, ...ask])).split('\n');
  if (!asked) throw new Error('apt knows no Debian mirror');
  return asked;
}

/** A rename, so that nobody sees half a package; whoever comes second keeps the first one's. */
async function putInPlace(from: string, to: string): Promise<void> {
  await mkdir(path.dirname(to), { recursive: true });
  const beside = await mkdtemp(`${to}-`);
  await run('cp', ['-a', `${from}/.`, beside]);
  await rename(beside, to).catch(() => rm(beside, { recursive: true, force: true }));
}

/**
 * A package of the system's own suite, unpacked into the cache folder with those packages it depends on whose names
 * match `libraries`. Returns the folder.
 */
export async function systemPackage(name: string, libraries: RegExp, env: NodeJS.ProcessEnv): Promise<string> {
  const unpacked = path.join(cacheFolder(env), 'system', name);
  if (await isThere(unpacked)) return unpacked;
  if (!(await onPath('apt-get', env)) || !(await onPath('dpkg', env))) {
    throw new ServerAbsent(`${name} is not on PATH, and there is no apt-get to fetch it with: install it`);
  }
  const folder = await OwnFolder.make(tmpdir(), 'apt');
  try {
    const ask = () => run('apt-cache', ['depends', '--no-recommends', '--no-suggests', name]);
    // A new machine has no package lists.
    const known = await ask().catch(() => '');
    const depends = known.includes('Depends:') ? known : await run('apt-get', ['update']).then(ask);
    const needed = [...depends.matchAll(/Depends: (\S+)/g)].map(([, one]) => one as string);
    const download = ['download', name, ...needed.filter((one) => libraries.test(one))];
    const fetch = () => run('apt-get', download, { cwd: folder.path });
    await fetch().catch(() => run('apt-get', ['update']).then(fetch));
    for (const archive of (await readdir(folder.path)).filter((file) => file.endsWith('.deb'))) {
      await run('dpkg', ['-x', path.join(folder.path, archive), path.join(folder.path, 'unpacked')]);
    }
    await putInPlace(path.join(folder.path, 'unpacked'), unpacked);
    return unpacked;
  } catch (error) {
    throw new ServerAbsent(`${name} is not on PATH and could not be fetched: ${(error as Error).message}`);
  } finally {
    await folder.remove();
  }
}

/** Where what was fetched or made stays for the next time. */
export function cacheFolder(env: NodeJS.ProcessEnv): string {
  return env['TIDEMARK_CACHE'] || path.join(homedir(), '.cache', 'tidemark');
}

/** Installs a package of the system's own suite, which only root can. `what` is missing without it. */
export async function installPackage(name: string, what: string, env: NodeJS.ProcessEnv): Promise<void> {
  if (process.getuid?.() !== 0 || !(await onPath('apt-get', env)))
    throw new ServerAbsent(`there is no root with apt-get to install ${name}: install it, and put ${what}`);
  const install = ['-o', 'DPkg::Lock::Timeout=300', 'install', '-y', '--no-install-recommends', name];
  const options = { env: { ...env, DEBIAN_FRONTEND: 'noninteractive' } };
  try {
    await run('apt-get', ['update'], options);
    await run('apt-get', install, options);
  } catch (error) {
    throw new ServerAbsent(`${name} could not be installed: ${(error as Error).message}`);
  }
}
