// The seed chooses the first store (SQLite, Postgres, or DynamoDB with NATS), and an even seed begins on the previous
// release.
//
// At the end `doctor --strict` must warn exactly if the model is unhealthy, apart from its warning of an old NATS
// server.
//
// Posts come with rejects, dead letters and undated events, and `query --strict` must name exactly those that concern
// an invoice. Two of three voids are written into the table's file directly, because the command waits a minute.
//
// SQLite logs have packs of two ops, but a seed that is divisible by 4 begins with a log in the format of 0.2.0.
import * as fc from 'fast-check';
import { root } from '../testing/root.ts';
import { ACTIONS, type Action, type Pick, install } from './actions.ts';
import { BILLING_ACTIONS, finishBilling } from './billing.ts';
import { check, checkHealth } from './check.ts';
import { Deployment } from '../testing/deployment.ts';
import { checkInvoices } from './invoices.ts';
import { settle, writeMeter } from './meter.ts';
import { type Model, STORES, newModel } from './model.ts';
import { PEOPLE_ACTIONS, addVisits, checkPeople, finishPeople } from './people.ts';
import { PROJECTION_ACTIONS, checkProjections, finishProjections, writeModule } from './projections.ts';
import { addPayments, checkReusedId } from './reused-id.ts';
import type { Servers } from '../testing/servers.ts';

/** The actions that a sequence draws from, and what happens before, between and after them. */
export interface Suite {
  readonly actions: Readonly<Record<string, Action>>;
  /** The most choices that one action makes. */
  readonly picksMax: number;
  /** A sequence draws at least this part of the most steps. */
  readonly stepsPartMin: number;
  prepare?(model: Model, site: Deployment, seed: number): void;
  settle(model: Model, site: Deployment): Promise<void>;
  finish(model: Model, site: Deployment): Promise<void>;
}

export const GENERAL: Suite = {
  actions: ACTIONS,
  picksMax: 5,
  stepsPartMin: 0,
  prepare: addPayments,
  settle: check,
  async finish(model, site) {
    await check(model, site);
    await checkInvoices(model, site);
    await checkHealth(model, site);
    await checkReusedId(model, site);
  },
};

export const BILLING: Suite = {
  actions: BILLING_ACTIONS,
  picksMax: 16,
  stepsPartMin: 0.5,
  prepare({ meter }, site, seed) {
    meter.isSender = seed % 5 < 2;
    if (seed % 7 < 2) meter.groups = meter.groups.toReversed();
    writeMeter(meter, site);
  },
  settle,
  finish: finishBilling,
};

export const PROJECTIONS: Suite = {
  actions: PROJECTION_ACTIONS,
  picksMax: 5,
  stepsPartMin: 0.5,
  prepare: writeModule,
  settle: checkProjections,
  finish: finishProjections,
};

export const PEOPLE: Suite = {
  actions: PEOPLE_ACTIONS,
  picksMax: 5,
  stepsPartMin: 0.5,
  prepare: addVisits,
  settle: checkPeople,
  finish: finishPeople,
};

export interface SequenceOptions {
  readonly suite: Suite;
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
  /** How many invoices passed at once, and how many were accepted after a failure. */
  readonly invoices: Model['meter']['invoices'];
  /** The steps to repeat, and what was wrong after the last. */
  readonly failure: string | null;
}

interface Run {
  readonly site: Deployment;
  readonly actions: string[];
  isChecked: boolean;
}

/** `isHurried` starts a concurrent action without waiting for the work of the step before it. */
function commandOf(suite: Suite, [name, numbers, isHurried]: [string, number[], boolean]): fc.AsyncCommand<Model, Run> {
  const action = suite.actions[name]!;
  return {
    check: (model) => action.isPossible?.(model) ?? true,
    async run(model, run) {
      if (!run.isChecked && !(isHurried && action.isConcurrent)) await suite.settle(model, run.site);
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

function commandsOf(suite: Suite): fc.Arbitrary<fc.AsyncCommand<Model, Run>>[] {
  const numbers = fc.array(fc.nat(59), { minLength: suite.picksMax, maxLength: suite.picksMax });
  return Object.entries(suite.actions).flatMap(([name, { weight = 1 }]) => {
    const drawn = fc.noShrink(fc.tuple(fc.constant(name), numbers, fc.boolean()));
    return Array.from({ length: weight }, () => drawn.map((step) => commandOf(suite, step)));
  });
}

const SEED_STRIDE = 1_000_003;

/** Returns the first seed from this one that draws enough steps. A filter would also keep failures from shrinking. */
async function findLongSeed(
  sequences: fc.Arbitrary<Iterable<unknown>>,
  seed: number,
  stepsMin: number,
): Promise<number> {
  const [steps] = await fc.sample<Iterable<unknown>>(sequences, { seed, numRuns: 1, plugins: [fc.unbiased()] });
  return [...steps!].length >= stepsMin ? seed : findLongSeed(sequences, seed + SEED_STRIDE, stepsMin);
}

/** Runs the sequence of a seed, which also decides the first store and whether it begins on the previous release. */
export async function runSequence(seed: number, options: SequenceOptions): Promise<Sequence> {
  const { suite } = options;
  const [store, isUpgraded] = [STORES[seed % STORES.length]!, seed % 2 === 1];
  const hasPacks = seed % 4 !== 0;
  const title = `seed ${seed}, from ${store}${isUpgraded ? '' : ' on the previous release'}`;
  let result: Sequence = { title, actions: [], invoices: { passed: 0, accepted: 0 }, failure: null };
  const sequences = fc.commands(commandsOf(suite), { maxCommands: options.stepsMax, size: 'max' });
  const property = fc.property(sequences, async (commands) => {
    const [model, site] = [
      newModel(store, isUpgraded),
      new Deployment(options.servers, isUpgraded ? root : options.released),
    ];
    const real: Run = { site, actions: [], isChecked: true };
    try {
      suite.prepare?.(model, site, seed);
      await install(model, site, hasPacks);
      await fc.asyncModelRun(() => ({ model, real }), commands);
      await suite.finish(model, site);
      if (result.failure === null) result = { ...result, actions: real.actions, invoices: model.meter.invoices };
    } catch (error) {
      const failure = [...site.steps, '', ...site.warnings(), '', `WRONG: ${(error as Error).message}`].join('\n');
      result = { title, actions: real.actions, invoices: model.meter.invoices, failure };
      if (options.shrinks) options.report(`${title}: shrinking a failure after: ${real.actions.join(', ')}`);
      throw error;
    } finally {
      await site.remove();
    }
  });
  const longSeed = await findLongSeed(sequences, seed, suite.stepsPartMin * options.stepsMax);
  try {
    await fc.assert(property, { seed: longSeed, numRuns: 1, plugins: [fc.unbiased()], endOnFailure: !options.shrinks });
    return result;
  } catch (error) {
    return { ...result, failure: result.failure ?? String((error as Error).cause ?? error) };
  }
}
