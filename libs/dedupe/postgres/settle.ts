import { type Statement, uuidArray } from '@tidemark/driver/postgres';
import { type Sleeper, asFault, backoffMs } from '@tidemark/kernel';
import { IdWriteBatcher } from '../id-write-batcher.ts';
import { type ClaimedKey, type StoredId, storedKeyOf } from '../port.ts';
import { idKey } from './id-key.ts';
import {
  CLAIMING,
  type IdStoreOptions,
  claimWithoutRow,
  giveBack,
  isTaken,
  newClaim,
  retentionOrZero,
} from './reserve.ts';

/** The ids of one claim that a caller names. */
interface Group {
  readonly claim: bigint;
  /** Whether they are all that the claim took, with its occurrence. */
  readonly isWhole: boolean;
  readonly occurrence: number;
  readonly ids: readonly StoredId[];
}

const COMMIT_MS_MAX = 10_000;
const RESPONSE_MS_MAX = 5000;
const BACKOFF = { baseMs: 50, ceilingMs: 1000 };

interface Commit {
  readonly claim: ClaimedKey;
  readonly retentionMs: number;
}

/** Callers that shared a reserve usually share a write too, so that their claim is committed as a whole. */
export type JoinedCommits = IdWriteBatcher<Commit>;

export function joinedCommits(options: IdStoreOptions): JoinedCommits {
  return new IdWriteBatcher(async (commits) => {
    const groups = [...Map.groupBy(commits, ({ retentionMs }) => retentionMs)].flatMap(([retentionMs, some]) =>
      groupsOf(some.map(({ claim }) => claim)).map((group) => ({ ...group, retentionMs })),
    );
    await commitGroups(options, groups.sort(byClaim));
  });
}

type KeptGroup = Group & { readonly retentionMs: number };

interface CommitOptions extends IdStoreOptions {
  readonly sleeper: Sleeper;
  readonly commits: JoinedCommits;
}

/** Commits until the database answers, for the events are published: a repeat is the same commit. */
export async function commitAll(
  options: CommitOptions,
  claims: readonly ClaimedKey[],
  retentionMs: number,
): Promise<void> {
  if (claims.length === 0) return;
  const commits = claims.map((claim) => ({ claim, retentionMs: retentionOrZero(retentionMs) }));
  const untilMs = options.clock.monotonic() + COMMIT_MS_MAX;
  for (let attempt = 0; ; attempt++) {
    try {
      await options.commits.write(commits);
      return;
    } catch (thrown) {
      const waitMs = backoffMs(attempt, BACKOFF, options.random);
      if (asFault(thrown).code !== 'unavailable' || options.clock.monotonic() + waitMs > untilMs) throw thrown;
      await options.sleeper.sleep(waitMs);
    }
  }
}

/** Commits whole claims where possible, and otherwise id by id, whoever holds the ids by now. */
async function commitGroups(options: IdStoreOptions, groups: readonly KeptGroup[]): Promise<void> {
  const { keep, keepForever } = options.statements();
  const whole = groups.filter(({ isWhole }) => isWhole);
  const statements = whole.map(({ claim, retentionMs }) =>
    retentionMs === 0
      ? { text: keepForever, values: [claim], keepsPlan: true }
      : { text: keep, values: [claim, retentionMs], keepsPlan: true },
  );
  const kept = whole.length === 0 ? [] : await options.connection.write(statements, { answerMsMax: RESPONSE_MS_MAX });
  const left = groups.filter((group) => !group.isWhole || kept[whole.indexOf(group)]?.length === 0);
  const each = left.map((group) => keepEach(options, group));
  if (each.length > 0) await options.connection.write(each, { answerMsMax: RESPONSE_MS_MAX });
}

function keepEach(options: IdStoreOptions, { ids, occurrence, retentionMs }: KeptGroup): Statement {
  const claim = retentionMs === 0 && occurrence === 0 ? claimWithoutRow(options) : newClaim(options);
  const fingerprints = inOrder(ids).map(({ id }) => id.key.fingerprint ?? null);
  const values = [keysOf(ids), claim, occurrence, retentionMs || null, fingerprints];
  return { text: options.statements().keepEach, values };
}

/** Releases are not synced, so a crash of the server may leave a claim to lapse. */
export async function releaseAll(options: IdStoreOptions, claims: readonly ClaimedKey[]): Promise<void> {
  const groups = groupsOf(claims);
  const { giveBackEach } = options.statements();
  await giveBack(
    options,
    groups.filter(({ isWhole }) => isWhole).map(({ claim }) => claim),
  );
  const some = groups.filter(({ isWhole }) => !isWhole);
  if (some.length === 0) return;
  for (let isDone = false; !isDone;) {
    const statements = some.map(({ claim, ids }) => ({
      text: giveBackEach,
      values: [keysOf(ids), claim, newClaim(options)],
    }));
    isDone = await options.connection.write(statements, CLAIMING).then(
      () => true,
      (thrown: unknown) => {
        if (isTaken(thrown)) return false;
        throw thrown;
      },
    );
  }
}

/** Sorts the ids, so that two calls that lock the same rows lock them in the same order. */
const inOrder = (ids: readonly StoredId[]): { id: StoredId; bytes: Buffer }[] =>
  ids.map((id) => ({ id, bytes: idKey(id) })).sort((a, b) => Buffer.compare(a.bytes, b.bytes));

const keysOf = (ids: readonly StoredId[]): Buffer => uuidArray(inOrder(ids).map(({ bytes }) => bytes));

/** Returns the groups in the order of their claims. */
function groupsOf(claims: readonly ClaimedKey[]): Group[] {
  const byToken = new Map<string, Map<string, ClaimedKey>>();
  for (const claim of claims) {
    const group = `${claim.token}.${claim.occurrence}`;
    const ids = byToken.get(group) ?? new Map<string, ClaimedKey>();
    byToken.set(group, ids.set(storedKeyOf(claim.key), claim));
  }
  const groups = [...byToken].map(([token, ids]): Group => {
    const [claim = '0', taken] = token.split('.');
    const [{ occurrence = 0, isCarriedOver = false } = {}] = ids.values();
    const all = [...ids].map(([stored, { key }]) => ({ stored, key }));
    return { claim: BigInt(claim), isWhole: ids.size === Number(taken) && !isCarriedOver, occurrence, ids: all };
  });
  return groups.sort(byClaim);
}

const byClaim = (a: Group, b: Group): number => (a.claim < b.claim ? -1 : 1);
