import { existsSync, realpathSync } from 'node:fs';
import path from 'node:path';
import { withStoreDefaults } from '@tidemark/service-kit/store-defaults';
import { opLogFile } from '@tidemark/stores/files';
import type { Listener } from '../kit/addresses.ts';

/**
 * Finds settings that work for one service but not for several that are started together. Returns one line for each
 * problem.
 */
export function startProblems(
  env: NodeJS.ProcessEnv,
  services: readonly Listener[],
  { demo }: { demo: boolean },
): string[] {
  const { TIDEMARK_AUTH: auth, TIDEMARK_METRICS_ADDR: metrics } = env;
  const problems = services
    .filter(({ setting }) => /:0+$/.test(env[setting] ?? ''))
    .map(({ setting }) => `${setting}: start needs a fixed port, not 0`);
  if (metrics && !/:0+$/.test(metrics))
    problems.push(
      'TIDEMARK_METRICS_ADDR: the three services cannot share one address; use port 0, and each takes a free port',
    );
  // The folder is created before the services check their settings.
  if (/\p{Cc}/u.test(env.TIDEMARK_DATA ?? ''))
    return ['TIDEMARK_DATA: a path cannot have a control character; save the file that sets it with Unix line ends'];
  if (demo && auth && auth !== 'none')
    problems.push(`TIDEMARK_AUTH: the demo sends no credentials; it cannot run with ${auth}`);
  return problems.concat(otherLog(env) ?? []);
}

/** For each store, the settings that say where the relay writes its log and where the fold-worker reads it. */
const PLACES: Readonly<Record<string, Record<'relay' | 'fold', string>>> = {
  sqlite: { relay: 'RELAY_SQLITE_FILE', fold: 'FOLD_SQLITE_FILE' },
  dynamodb: { relay: 'RELAY_DYNAMODB_TABLE', fold: 'FOLD_OPS_TABLE' },
};

/**
 * Returns why the fold-worker would read a different log from the one that the relay writes, so that no document would
 * ever appear. Returns null if it is the same log.
 */
export function otherLog(env: NodeJS.ProcessEnv): string | null {
  const settings = withStoreDefaults(env);
  const { RELAY_STORE: written, FOLD_OP_STORE: read } = settings;
  if (written !== read)
    return `FOLD_OP_STORE: the relay writes its log to ${written} but the fold-worker reads ${read}: give RELAY_STORE and FOLD_OP_STORE the same value`;
  const place = PLACES[written];
  if (place === undefined) return null;
  const locationOf = (setting: string) =>
    written === 'sqlite' ? followed(path.resolve(opLogFile(settings, settings[setting]))) : settings[setting];
  const [there, here] = [locationOf(place.relay), locationOf(place.fold)];
  if (there === here) return null;
  return `${place.fold}: the relay writes its log to ${there} but the fold-worker reads ${here}: give ${place.relay} and ${place.fold} the same value`;
}

/** The path without symbolic links, as far as it exists. */
const followed = (file: string): string =>
  existsSync(file) ? realpathSync(file) : path.join(followed(path.dirname(file)), path.basename(file));
