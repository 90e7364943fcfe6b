// Clients post, repeat, push and read while replicas are killed. The whole log and all views, including a partitioned
// table, must then match the responses. No waiting read may be stale or exceed 55 seconds, and no client may exhaust
// its default retries.
//
// A separate process removes containers, networks, volumes and tags, even after `kill -9`.
import { ServerAbsent, requireRelease } from '@tidemark/tools-services';
import type { Arguments } from './arguments.ts';
import { makeBaseImages } from './base-images.ts';
import { findEngine } from './engine.ts';
import { followExampleGuide } from './example.ts';
import { followComposeGuide } from './guide.ts';
import type { Bench, ComposeHands, Hands, Step } from './hands.ts';
import { Guardian } from './held.ts';
import { apps, buildImage, buildReleasedImages, imageOf, releasedImageOf } from './images.ts';
import { System } from './system.ts';
import { bringUp, underLoad } from './trial.ts';

const VIOLATIONS_SHOWN = 20;
const LOG_LINES_SHOWN = 15;

/** Resolves to the exit code, when nothing is left of what was started. */
export const runComposeTest = (args: Arguments, hands: ComposeHands): Promise<number> =>
  withEngine(hands, (bench) => {
    if (args.guide) return followComposeGuide(bench, hands.stop);
    if (args.example) return followExampleGuide(bench, hands.stop);
    return test(args, hands, bench);
  });

/** Runs a test that needs a Docker engine with base images, and removes what it leaves. Resolves to the exit code. */
export async function withEngine(hands: Hands, work: (bench: Bench) => Promise<void>): Promise<number> {
  const guardian = new Guardian();
  const step = stepsOf(hands);
  let code = 1;
  try {
    const engine = await findEngine(guardian, process.env);
    if (typeof engine === 'string') throw new ServerAbsent(engine);
    step(`Docker engine ${engine.version}${engine.own ? ', started here' : ''}`);
    const made = engine.own ? await makeBaseImages(engine, guardian, step, hands.stop) : null;
    await work({ engine, guardian, step, servers: made?.servers ?? Promise.resolve() });
    code = 0;
  } catch (error) {
    if (hands.stop.aborted) code = 130;
    else if (error instanceof ServerAbsent) code = skipped(hands, error.message);
    else hands.complain(`\nFAILED: ${(error as Error).message}`);
  }
  if (!(await guardian.takeDown()) && code === 0) code = 1;
  if (code === 0) step('passed, and nothing is left running');
  return code;
}

function skipped({ complain }: Hands, reason: string): number {
  complain(`\nSKIPPED: nothing was tested, for ${reason}.`);
  complain('Start a Docker engine, or set TIDEMARK_COMPOSE_TEST=1 to have one started here (Debian, as root).');
  return 2;
}

/** Lines that begin with the seconds since the start. */
function stepsOf({ say }: Hands): Step {
  const startedMs = performance.now();
  return (line) => say(`[${((performance.now() - startedMs) / 1000).toFixed(0).padStart(4)} s] ${line}`);
}

async function test(args: Arguments, hands: ComposeHands, { engine, guardian, step, servers }: Bench): Promise<void> {
  if (args.release !== null) await requireRelease(args.release);
  const system = await System.plan(args, engine, guardian);
  for (const app of apps) {
    step(`building the image of ${app}`);
    await buildImage({ app, tag: imageOf(app) }, engine, step, hands.stop);
  }
  if (args.release !== null) await buildReleasedImages(args.release, releasedImageOf, engine, step, hands.stop);
  await servers;
  const signal = AbortSignal.any([hands.stop, AbortSignal.timeout(args.minutes * 60_000)]);
  try {
    await bringUp(args, system, hands, step, signal);
    const problems = await underLoad(args, system, step, signal);
    refuse(problems, hands);
  } catch (error) {
    if (!hands.stop.aborted) hands.complain(await system.lastWords(LOG_LINES_SHOWN).catch(() => ''));
    throw signal.aborted && !hands.stop.aborted ? new Error(`not done in ${args.minutes} minutes`) : error;
  }
}

/** Throws when there is a problem, after it has named the first ones. */
export function refuse(problems: readonly string[], { complain }: Hands): void {
  for (const problem of problems.slice(0, VIOLATIONS_SHOWN)) complain(`BROKEN: ${problem}`);
  if (problems.length > VIOLATIONS_SHOWN) complain(`... and ${problems.length - VIOLATIONS_SHOWN} more`);
  if (problems.length > 0) throw new Error(`${problems.length} promises are broken`);
}
