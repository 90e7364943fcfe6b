import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import path from 'node:path';
import { ServerAbsent } from './absent.ts';
import { cacheFolder } from './debian.ts';
import { isThere, onPath, run } from './programs.ts';

/** The package of conda-forge that has each program, at the version that the tests use. */
const PACKAGES = {
  actionlint: 'actionlint=1.7.12',
  helm: 'kubernetes-helm=4.2.0',
  'kube-apiserver': 'kubernetes-server=1.34.3',
  kubectl: 'kubernetes-client=1.34.3',
  python3: 'python=3.12.15',
  'redis-server': 'redis-server=8.8',
  terraform: 'terraform=1.15',
  weed: 'seaweedfs=4.18',
} as const;

export type CondaProgram = keyof typeof PACKAGES;

/**
 * A program on PATH, or else from its package, installed into the cache folder and kept there. Only for programs that
 * run from any folder, because the package is moved after its installation.
 */
export async function condaProgram(name: CondaProgram, env: NodeJS.ProcessEnv): Promise<string> {
  return (await onPath(name, env)) ?? path.join(await condaFolder(PACKAGES[name], env), 'bin', name);
}

/** A folder with the files of such a package, or of several that are separated by spaces. */
export async function condaFolder(packageName: string, env: NodeJS.ProcessEnv): Promise<string> {
  const folder = path.join(cacheFolder(env), 'conda', packageName.replace(/[= ]/g, '-'));
  if (!(await isThere(folder))) await install(packageName, folder, env);
  return folder;
}

async function install(packageName: string, folder: string, env: NodeJS.ProcessEnv): Promise<void> {
  const beside = await mkdir(path.dirname(folder), { recursive: true })
    .then(() => mkdtemp(`${folder}-`))
    .catch((error: Error) => {
      throw new ServerAbsent(`${packageName} could not be installed: ${error.message}; set TIDEMARK_CACHE`);
    });
  try {
    await installCondaPackage(packageName, beside, env);
    // A rename, so that nobody sees half a package; whoever comes second keeps the first one's.
    await rename(beside, folder).catch(() => {});
  } finally {
    await rm(beside, { recursive: true, force: true });
  }
}

/** Installs a package into a folder that is empty or missing. */
export async function installCondaPackage(packageName: string, folder: string, env: NodeJS.ProcessEnv): Promise<void> {
  const micromamba = await onPath('micromamba', env);
  if (micromamba === undefined) {
    throw new ServerAbsent(`${packageName} is not on PATH, and there is no micromamba to install it with`);
  }
  const options = ['--yes', '--quiet', '--override-channels', '--channel', 'conda-forge'];
  await run(micromamba, ['create', ...options, '--prefix', folder, ...packageName.split(' ')], { env }).catch(
    (error: Error) => {
      throw new ServerAbsent(`${packageName} is not on PATH and could not be installed: ${error.message}`);
    },
  );
}
