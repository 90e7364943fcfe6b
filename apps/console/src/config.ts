import { z } from 'zod';
import { address, openDoorRule, parseSettings, type Settings, sharedSettings } from '@tidemark/service-kit/plain';

const serviceUrl = (name: string, setting: string, port: number) =>
  z
    .string()
    .refine(
      (text) => /^https?:\/\/[^@?#]+$/.test(text) && URL.canParse(text),
      `must be an http or https URL without credentials or a query, such as http://${name}:${port}`,
    )
    .default(`http://127.0.0.1:${port}`)
    .describe(`where the console, not the browser, reaches ${name}; the default follows ${setting}`);

export const consoleSettings = {
  CONSOLE_ADDR: address.prefault('127.0.0.1:8790').describe('listen address'),
  CONSOLE_RELAY_URL: serviceUrl('relay', 'RELAY_ADDR', 8787),
  CONSOLE_INGEST_URL: serviceUrl('ingest', 'INGEST_ADDR', 8788),
  CONSOLE_FOLD_URL: serviceUrl('fold-worker', 'FOLD_ADDR', 8789),
  CONSOLE_PATH: z
    .string()
    .regex(/^(\/[\w~-][\w.~-]*)*\/?$/, 'must be a path such as /tidemark')
    .transform((text) => text.replace(/\/?$/, '/'))
    .prefault('/')
    .describe(
      'path prefix of the page. Not needed behind a gateway that removes the prefix; the address must then end in `/`',
    ),
  CONSOLE_HOSTS: z
    .string()
    .regex(/^[\w.-]+(, *[\w.-]+)*$/, 'must be comma-separated host names without scheme or port')
    .transform((text) => text.toLowerCase().split(/, */))
    .optional()
    .describe("with `TIDEMARK_AUTH=none`: the console's allowed host names, comma-separated"),
  TIDEMARK_AUTH: sharedSettings.TIDEMARK_AUTH,
  TIDEMARK_LOG_LEVEL: sharedSettings.TIDEMARK_LOG_LEVEL,
  TIDEMARK_PRESTOP_SECS: sharedSettings.TIDEMARK_PRESTOP_SECS,
};

export type ConsoleSettings = Settings<typeof consoleSettings>;

/**
 * The console may get the environment of the services: it takes their addresses from it, and ignores their other
 * settings.
 */
export function readSettings(env: NodeJS.ProcessEnv): ConsoleSettings {
  const own = Object.fromEntries(
    Object.entries(env).filter(([name]) => name.startsWith('CONSOLE_') || name in consoleSettings),
  );
  for (const service of ['RELAY', 'INGEST', 'FOLD']) {
    const listens = env[`${service}_ADDR`]?.replace(/^(0\.0\.0\.0|\[::\]):/, '127.0.0.1:');
    if (listens) own[`CONSOLE_${service}_URL`] ||= `http://${listens}`;
  }
  return parseSettings(consoleSettings, 'CONSOLE_', own, [
    openDoorRule('CONSOLE_ADDR'),
    (given) =>
      given.CONSOLE_HOSTS !== undefined && given.TIDEMARK_AUTH !== 'none'
        ? ['CONSOLE_HOSTS: has no effect without TIDEMARK_AUTH=none']
        : [],
  ]);
}
