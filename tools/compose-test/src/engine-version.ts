import { run } from '@tidemark/tools-services';

const ANSWERS_WITHIN_MS = 15_000;

/** The version of the Docker engine that answers in this environment; null if none does. */
export function versionOf(env: NodeJS.ProcessEnv): Promise<string | null> {
  const ask = run('docker', ['version', '--format', '{{.Server.Version}}'], { env, timeout: ANSWERS_WITHIN_MS });
  return ask.catch(() => null);
}
