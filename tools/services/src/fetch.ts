import { ServerAbsent } from './absent.ts';
import { chromiumProgram } from './chromium.ts';
import { composeCommand } from './compose.ts';
import { type CondaProgram, condaProgram } from './conda.ts';
import { installPackage } from './debian.ts';
import { dynamodbProgram } from './dynamodb.ts';
import { natsProgram } from './nats.ts';
import { pgbouncerPackage } from './pgbouncer.ts';
import { postgresPrograms } from './postgres.ts';
import { onPath } from './programs.ts';
import { prometheusProgram } from './prometheus.ts';

type Fetches = Readonly<Record<string, (env: NodeJS.ProcessEnv) => Promise<unknown>>>;

const ofConda = (...names: CondaProgram[]): Fetches =>
  Object.fromEntries(names.map((name) => [name, (env) => condaProgram(name, env)]));

const OF_QUICK: Fetches = {
  dynamodb: async (env) => env['DYNAMODB_ENDPOINT'] || dynamodbProgram(),
  postgres: postgresPrograms,
  'nats-server': natsProgram,
  strace: straceProgram,
};

/** The programs that the two steps of the gate need. */
const NEEDED: Readonly<Record<GateStep, Fetches>> = {
  quick: OF_QUICK,
  rest: {
    ...OF_QUICK,
    pgbouncer: async (env) => (await onPath('pgbouncer', env)) ?? pgbouncerPackage(env),
    'docker compose': composeCommand,
    promtool: (env) => prometheusProgram('promtool', env),
    chromium: chromiumProgram,
    ...ofConda('helm', 'kubectl', 'weed', 'actionlint', 'python3'),
  },
};

export type GateStep = 'quick' | 'rest';

/**
 * Fetches what these steps need and the machine lacks, so that no test waits for a download or fails because of one.
 * Returns one line for each program that cannot be had.
 */
export async function fetchPrograms(steps: readonly GateStep[], env: NodeJS.ProcessEnv): Promise<string[]> {
  const fetches = new Map(steps.flatMap((step) => Object.entries(NEEDED[step])));
  const missing: string[] = [];
  // One after the other, because apt and micromamba lock their state.
  for (const [name, fetch] of fetches) {
    try {
      await fetch(env);
    } catch (error) {
      if (!(error instanceof ServerAbsent)) throw error;
      missing.push(`${name}: ${error.message}`);
    }
  }
  return missing;
}

/** Tests make an fsync fail with it. */
async function straceProgram(env: NodeJS.ProcessEnv): Promise<void> {
  if ((await onPath('strace', env)) === undefined) await installPackage('strace', 'strace on PATH', env);
}
