/**
 * Says which living workers have the code of an epoch (PRJ-4).
 *
 * Code is a set of parts, which are revisions and digests. A worker runs an epoch if it has all parts of the epoch.
 * Workers publish theirs in the roster. The roster only decides when a build is shown or dropped, and never what is
 * folded into an epoch, so a wrong one costs a rebuild but gives no wrong result.
 */
import type { ReducerRevisions, StoredMark } from '@tidemark/views';
import { NO_PROJECTIONS, type Projections, projectedKinds } from '../projections/projections.ts';
import { digestOf, digestsIn, isBuiltInDigest } from './edits.ts';
import { type Reducer, revisionsOf } from '../reducers/reducer.ts';

export interface CodeOptions {
  readonly reducers: readonly Reducer[];
  readonly projections?: Projections | undefined;
  /** The digests that 0.13.0 gave to this code. They left out packages, and the files that the module reads. */
  readonly earlierDigests?: readonly string[] | undefined;
}

/** A living worker with other code. */
export interface Rival {
  readonly worker: string;
  /** Null if its code is unknown. It then counts as running every epoch that this worker does not run. */
  readonly parts: readonly string[] | null;
}

/** Stands for the other workers while the roster cannot be read. */
export const UNKNOWN_RIVALS: readonly Rival[] = [{ worker: 'unknown', parts: null }];

type Epoch = Pick<StoredMark, 'revisions' | 'notes'>;

export class Code {
  readonly reducers: readonly Reducer[];
  readonly parts: readonly string[];
  /** A worker without FOLD_REDUCERS replaces no epoch of a module, because the setting may have been forgotten. */
  readonly hasModule: boolean;
  readonly rivals: () => readonly Rival[];
  readonly #earlierDigests: readonly string[];

  constructor(options: CodeOptions, rivals: () => readonly Rival[] = () => []) {
    const { reducers, projections = NO_PROJECTIONS, earlierDigests = [] } = options;
    const ofReducers = reducers.flatMap(({ digest = '', sameDigests = [] }) => [digest, ...sameDigests]);
    const digests = [...new Set([...projections.digests, ...ofReducers])].filter((digest) => digest !== '');
    const revisions = [
      reducersPart(revisionsOf(reducers)),
      ...projections.all.map(({ kind, revision }) => projectionPart(kind, revision)),
    ];
    this.reducers = reducers;
    const builtIn = reducers.flatMap((reducer) => digestOf(reducer) ?? []).filter(isBuiltInDigest);
    this.parts = [...digests, ...builtIn, ...revisions].sort();
    this.hasModule = digests.length > 0;
    this.rivals = rivals;
    this.#earlierDigests = earlierDigests;
  }

  runs(epoch: Epoch): boolean {
    return hasAll(this.parts, epoch);
  }

  /**
   * Whether this worker does not run the epoch only because 0.13.0 has computed its digest, or has noted none. That
   * release noted no domains, and the digest of a reducer only with its first op.
   */
  inherits(epoch: Epoch): boolean {
    const unnoted = epoch.notes?.domains === undefined ? partsOf(epoch).filter(isBuiltInDigest) : [];
    return !this.runs(epoch) && hasAll([...this.parts, ...this.#earlierDigests, ...unnoted], epoch);
  }

  /**
   * Returns the rivals that run the epoch, and would not run `next` in its place. In both examples the worker `old` has
   * the code of the shown epoch, and the worker `edited` has begun a build with its own.
   *
   * A rollback:
   * 1. For `edited`, `keepersOf(shown, build)` is `[old]`. So the build is not shown, even when it has caught up.
   * 2. For `old`, `keepersOf(build)` is `[edited]`. So `old` leaves the build alone.
   * 3. `edited` stops, and `keepersOf(build)` becomes empty. So `old` drops the build, which no reader has seen.
   *
   * A second rollout, in which the worker `fixed` starts with a third code:
   * 1. For `fixed`, `keepersOf(build)` is `[edited]`. So `fixed` begins no build yet.
   * 2. `edited` stops. Its build is dropped, and `fixed` begins another. Now `keepersOf(shown, build)` is `[old]`.
   * 3. `old` stops, and that list becomes empty. So the build of `fixed` is shown when it has caught up.
   */
  keepersOf(epoch: Epoch, next?: Epoch): Rival[] {
    const runs = ({ parts }: Rival, which: Epoch): boolean => (parts ? hasAll(parts, which) : !this.runs(which));
    return this.rivals().filter((rival) => runs(rival, epoch) && !(mayReplace(epoch, next) && runs(rival, next!)));
  }

  /** Whether the other workers count this one among `keepersOf`. */
  keeps(epoch: Epoch, next: Epoch): boolean {
    return this.runs(epoch) && !(mayReplace(epoch, next) && this.runs(next));
  }

  isKept(epoch: Epoch, next?: Epoch): boolean {
    return this.keepersOf(epoch, next).length > 0;
  }

  /** Whether only other workers should fold the epoch. */
  leaves(epoch: Epoch): boolean {
    return this.isKept(epoch) && !this.runs(epoch);
  }
}

export const NO_CODE = new Code({ reducers: [] });

/** Whether two epochs need the same parts. */
export const haveSameCode = (a: Epoch, b: Epoch): boolean => hasAll(partsOf(a), b) && hasAll(partsOf(b), a);

/** A worker can run an epoch that lacks one of its projections, but its readers would miss that. */
const mayReplace = (epoch: Epoch, next: Epoch | undefined): boolean =>
  next !== undefined && projectedKinds(epoch.revisions).every((kind) => next.revisions.projections?.kinds.has(kind));

const hasAll = (parts: readonly string[], epoch: Epoch): boolean =>
  partsOf(epoch).every((part) => parts.includes(part));

function partsOf({ revisions: { reducers, projections }, notes }: Epoch): string[] {
  const parts = [reducersPart(reducers)];
  for (const [domain, revision] of reducers) parts.push(...digestsIn(notes, { domain, revision }));
  for (const [kind, revision] of projections?.kinds ?? []) parts.push(projectionPart(kind, revision));
  if (projections?.kinds.size) parts.push(projections.digest);
  return parts.filter((part) => part !== '');
}

/** All are one part, because a further reducer takes its ops away from that of undeclared domains. */
function reducersPart(revisions: ReducerRevisions): string {
  return JSON.stringify([...revisions].map(([domain, revision]) => `${domain} ${revision}`).sort());
}

const projectionPart = (kind: string, revision: number): string => `${kind}@${revision}`;
