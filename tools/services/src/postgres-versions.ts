import { chmod, mkdir, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { installCondaPackage } from './conda.ts';
import { OwnFolder } from './own-folder.ts';
import { postgresPrograms } from './postgres.ts';
import { run } from './programs.ts';

/** The oldest and the newest version that docs/operating/postgres.md names. */
export const POSTGRES_VERSIONS = ['13.23', '18.6'] as const;

/**
 * Calls `work` with an environment in which tests start this version, from conda-forge. It is not kept in the cache:
 * its programs know the folder that they were installed into, and run as a user who may not enter a home folder.
 */
export async function withPostgres<T>(
  version: string,
  env: NodeJS.ProcessEnv,
  work: (env: NodeJS.ProcessEnv) => Promise<T>,
): Promise<T> {
  const folder = await OwnFolder.make(tmpdir(), 'postgres-programs');
  try {
    const [prefix, links] = [path.join(folder.path, 'prefix'), path.join(folder.path, 'links')];
    await chmod(folder.path, 0o755);
    await installCondaPackage(`postgresql=${version}`, prefix, env);
    // The other programs of the package, such as its openssl, stay off PATH.
    await mkdir(links);
    await symlink(path.join(prefix, 'bin', 'initdb'), path.join(links, 'initdb'));
    const own = { ...env, PATH: `${links}${path.delimiter}${env['PATH']}` };
    const found = await run(path.join(await postgresPrograms(own), 'postgres'), ['--version']);
    if (!found.endsWith(` ${version}`)) throw new Error(`tests would start ${found}, not Postgres ${version}`);
    return await work(own);
  } finally {
    await folder.remove();
  }
}
