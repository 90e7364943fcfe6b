import { existsSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { parseEnv } from 'node:util';

/**
 * The environment for a command that runs in the checkout. The README has a person write a `.env` there, which may name
 * their tables and their database. An empty variable wins over that file, and counts as not set.
 */
export function overridingEnvFile(env: NodeJS.ProcessEnv, folder: string): NodeJS.ProcessEnv {
  const file = path.join(folder, '.env');
  if (!existsSync(file) || statSync(file).isDirectory()) return env;
  const names = Object.keys(parseEnv(readFileSync(file, 'utf8')));
  return { ...env, ...Object.fromEntries(names.map((name) => [name, env[name] ?? ''])) };
}
