import { existsSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import path from 'node:path';
import { type Checkout, RECORD_FILE } from './checkout.ts';
import { holdsFigures, Keys } from './keys.ts';
import type { Machine } from './prerequisites.ts';
import { ReleaseRecord, type State } from './record.ts';
import { failureLogOf, inTurn, logFileOf, runStep, type StepOptions } from './run-step.ts';
import type { Step } from './steps.ts';

export interface RunOptions extends StepOptions {
  readonly machine: Machine;
  /** No step starts that would end later than this. */
  readonly minutes: number;
}

/** The time that is assumed for a step that has never passed. */
const UNKNOWN_SECONDS = 20 * 60;
/** These variables change what the tests check, and no key covers them. */
const TEST_OVERRIDE =
  /^(DATABASE_URL|NATS_URL|DYNAMODB_ENDPOINT|DEBIAN_SUITE|TIDEMARK_(SEED|PROPERTY_SEED|CRASH_MOMENTS|LAST_RELEASE))$/;

export function withoutOverrides(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !TEST_OVERRIDE.test(name)));
}

/** This file has the key for which the step's output was built. */
const outputKeyFileOf = (step: Step): string => logFileOf(step).replace(/log$/, 'key');

/** Runs the steps that have not passed on the committed files, and records each result. */
export class Release {
  readonly #checkout: Checkout;
  readonly #steps: readonly Step[];
  readonly #say: (line: string) => void;
  readonly #record: ReleaseRecord;

  constructor(checkout: Checkout, steps: readonly Step[], say: (line: string) => void) {
    this.#checkout = checkout;
    this.#steps = steps;
    this.#say = say;
    const names = steps.map(({ name }) => name);
    this.#record = new ReleaseRecord(path.join(checkout.root, RECORD_FILE), names);
  }

  /** Prints the state of each step. Returns 0 if all have passed, 1 if one has failed or is flaky, and 2 otherwise. */
  status(): number {
    const keys = new Keys(this.#checkout);
    const states = this.#steps.map((step) => this.#stateOf(step, keys));
    for (const [at, step] of this.#steps.entries()) this.#say(this.#lineOf(step, states[at]!));
    const passed = states.filter((state) => state === 'passed').length;
    this.#say(`version ${this.#checkout.version}: ${passed} of ${states.length} steps have passed`);
    if (states.includes('failed') || states.includes('flaky')) return 1;
    return passed === states.length ? 0 : 2;
  }

  /** Returns the steps to run. Those that failed last time come first. */
  due(steps: readonly Step[] = this.#steps): Step[] {
    const keys = new Keys(this.#checkout);
    const due = steps.filter((step) => this.#isDue(step, keys));
    const failed = due.filter(({ name }) => this.#record.latest(name)?.result === 'failed');
    return [...new Set([...failed, ...due])];
  }

  /** A failed step does not stop the run. One that is interrupted has no result. */
  async run(steps: readonly Step[], options: RunOptions): Promise<void> {
    const endsAtMs = performance.now() + options.minutes * 60_000;
    const due = this.due(steps).filter((step) => this.#hasPrerequisites(step, options.machine));
    const minutes = Math.ceil(due.reduce((sum, step) => sum + this.#secondsOf(step), 0) / 60);
    this.#say(`${due.length} steps to run, in about ${minutes} min; 20 are assumed for one that has not passed before`);
    try {
      await inTurn(due, availableParallelism(), async (step) => {
        const fits = performance.now() + this.#secondsOf(step) * 1000 <= endsAtMs;
        if (options.stop.aborted) return;
        if (!fits) return this.#say(`skipped  ${step.name}: it may not finish within --minutes ${options.minutes}`);
        this.#say(`running  ${step.name} (${due.indexOf(step) + 1} of ${due.length}), into ${logFileOf(step)}`);
        await this.#runAndRecord(step, options);
      });
    } finally {
      this.#checkout.commit('release: record the results of steps', [RECORD_FILE]);
    }
  }

  async #runAndRecord(step: Step, options: RunOptions): Promise<void> {
    const checkout = this.#checkout;
    const keys = new Keys(checkout);
    const key = keys.of(step);
    const isFigure = step.inputs === 'minor version';
    const code = isFigure ? { codeKey: keys.of({ ...step, inputs: { tools: ['bench'] } }) } : {};
    const commit = checkout.head();
    const env = withoutOverrides(options.env);
    const { passed, hasSkipped, seconds, versions } = await runStep(step, { ...options, env });
    if (options.stop.aborted) return;
    const run = { key, ...code, commit, seconds, versions: { ...options.machine.versions, ...versions } };
    if (!passed) this.#record.save(step.name, { result: 'failed', ...run });
    else if (isFigure) checkout.commit(`docs: publish ${step.name}`, checkout.changed().filter(holdsFigures));
    const [changed] = checkout.changed();
    if (changed !== undefined || new Keys(checkout).of(step) !== key)
      throw new Error(`${changed ?? 'HEAD'} changed while ${step.name} ran, so the step has not passed`);
    if (passed) {
      if (step.output !== undefined) writeFileSync(path.join(checkout.root, outputKeyFileOf(step)), key);
      this.#record.save(step.name, { result: hasSkipped ? 'partial' : 'passed', ...run });
    }
    this.#say(this.#lineOf(step, this.#record.state(step.name, key)));
  }

  #isDue(step: Step, keys: Keys): boolean {
    return this.#lacksOutput(step, keys) || ['pending', 'failed', 'partial'].includes(this.#stateOf(step, keys));
  }

  #lacksOutput(step: Step, keys: Keys): boolean {
    if (step.output === undefined) return false;
    const keyFile = outputKeyFileOf(step);
    const exist = [step.output, keyFile].every((file) => existsSync(path.join(this.#checkout.root, file)));
    return !exist || this.#checkout.read(keyFile) !== keys.of(step);
  }

  #hasPrerequisites({ name, needs = [] }: Step, { missing }: Machine): boolean {
    const fixes = needs.flatMap((need) => missing.get(need) ?? []);
    if (fixes.length > 0) this.#say(`skipped  ${name}: ${fixes.join('; ')}`);
    return fixes.length === 0;
  }

  #stateOf(step: Step, keys: Keys): State {
    return this.#record.state(step.name, keys.of(step));
  }

  /** A failure may have ended the step early, so its time says little. */
  #secondsOf({ name }: Step): number {
    const latest = this.#record.latest(name);
    return latest === undefined || latest.result === 'failed' ? UNKNOWN_SECONDS : latest.seconds;
  }

  #lineOf(step: Step, state: State): string {
    const details = {
      pending: '',
      passed: ` (${this.#secondsOf(step)} s)`,
      failed: `: see ${logFileOf(step)}`,
      flaky: `: it failed and then passed; see ${failureLogOf(step)}, and write its "cause" into ${RECORD_FILE}`,
      partial: `: it skipped tests; add what ${logFileOf(step)} names, or write its "cause" into ${RECORD_FILE}`,
    };
    return `${state.padEnd(9)}${step.name}${details[state]}`;
  }
}
