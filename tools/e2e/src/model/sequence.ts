import fc from 'fast-check';
import { root } from '../testing/root.ts';
import { ACTIONS, type Pick, install } from './actions.ts';
import { check, checkHealth } from './check.ts';
import { Deployment } from '../testing/deployment.ts';
import { checkInvoices } from './invoices.ts';
import { type Model, STORES, newModel } from './model.ts';
import type { Servers } from '../testing/servers.ts';

export interface SequenceOptions {
  readonly servers: Servers;
  /** The folder of the previous release's build. */
  readonly released: string;
  readonly stepsMax: number;
  readonly shrinks: boolean;
  readonly report: (line: string) => void;
}

export interface Sequence {
  readonly title: string;
  /** The actions that ran, in order. */
  readonly actions: readonly string[];
  /** The steps to repeat, and what was wrong after the last. */
  readonly failure: string | null;
}

interface Run {
  readonly site: Deployment;
  readonly actions: string[];
  isChecked: boolean;
}

/** `isHurried` starts a concurrent action without waiting for the work of the step before it. */
function commandOf([name, numbers, isHurried]: [string, number[], boolean]): fc.AsyncCommand<Model, Run> {
  const action = ACTIONS[name]!;
  return {
    check: (model) => action.isPossible?.(model) ?? true,
    async run(model, run) {
      if (!run.isChecked && !(isHurried && action.isConcurrent)) await check(model, run.site);
      run.site.steps.push(
        `\n# ${run.actions.push(name)}. ${name}${isHurried && action.isConcurrent ? ', at once' : ''}`,
      );
      run.isChecked = false;
      const left = [...numbers];
      const pick: Pick = (options) => options[left.shift()! % options.length]!;
      await action.run(model, run.site, pick);
    },
    toString: () => name,
  };
}

const NUMBERS = fc.array(fc.nat(59), { minLength: 5, maxLength: 5 });
const COMMANDS = Object.entries(ACTIONS).flatMap(([name, { weight = 1 }]) =>
  Array.from({ length: weight }, () => fc.noShrink(fc.tuple(fc.constant(name), NUMBERS, fc.boolean())).map(commandOf)),
);

/** Runs the sequence of a seed, which also decides the first store and whether it begins on the previous release. */
export async function runSequence(seed: number, options: SequenceOptions): Promise<Sequence> {
  const [store, isUpgraded] = [STORES[seed % STORES.length]!, seed % 2 === 1];
  const hasPacks = seed % 4 !== 0;
  const title = `seed ${seed}, from ${store}${isUpgraded ? '' : ' on the previous release'}`;
  let result: Sequence = { title, actions: [], failure: null };
  const property = fc.asyncProperty(
    fc.commands(COMMANDS, { maxCommands: options.stepsMax, size: 'max' }),
    async (commands) => {
      const [model, site] = [
        newModel(store, isUpgraded),
        new Deployment(options.servers, isUpgraded ? root : options.released),
      ];
      const real: Run = { site, actions: [], isChecked: true };
      try {
        await install(model, site, hasPacks);
        await fc.asyncModelRun(() => ({ model, real }), commands);
        await check(model, site);
        await checkInvoices(model, site);
        await checkHealth(model, site);
        if (result.failure === null) result = { ...result, actions: real.actions };
      } catch (error) {
        const failure = [...site.steps, '', ...site.warnings(), '', `WRONG: ${(error as Error).message}`].join('\n');
        result = { title, actions: real.actions, failure };
        if (options.shrinks) options.report(`${title}: shrinking a failure after: ${real.actions.join(', ')}`);
        throw error;
      } finally {
        await site.remove();
      }
    },
  );
  const { failed, errorInstance } = await fc.check(property, {
    seed,
    numRuns: 1,
    unbiased: true,
    endOnFailure: !options.shrinks,
  });
  return failed && result.failure === null ? { ...result, failure: String(errorInstance) } : result;
}
