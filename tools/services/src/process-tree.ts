import { readdirSync, readFileSync } from 'node:fs';

export interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  /** Tells the process from a later one with the same pid. */
  readonly startedAt: string;
  /** It holds no memory or files. It stays listed until it is reaped, which in a container may be never. */
  readonly isZombie: boolean;
  /** The letter of proc(5), such as T for stopped. */
  readonly state: string;
}

/**
 * The children of a process, their children, and so on; none on a system without /proc. A process group would not find
 * them, because each child of Postgres starts a session of its own.
 */
export function descendantsOf(pid: number): ProcessEntry[] {
  const pids = (unlessGone(() => readdirSync('/proc')) ?? []).map(Number).filter(Number.isInteger);
  const all = pids.flatMap((one) => entryOf(one) ?? []);
  const below = (parent: number): ProcessEntry[] =>
    all.filter((entry) => entry.parent === parent).flatMap((entry) => [entry, ...below(entry.pid)]);
  return below(pid);
}

export function isAlive({ pid, startedAt }: ProcessEntry): boolean {
  const now = entryOf(pid);
  return now !== undefined && now.startedAt === startedAt && !now.isZombie;
}

/** Whether every thread of a process has stopped or ended; true on a system without /proc. */
export function isStopped(pid: number): boolean {
  const threads = unlessGone(() => readdirSync(`/proc/${pid}/task`)) ?? [];
  return threads.flatMap((id) => entryOf(Number(id)) ?? []).every(({ state }) => ['T', 't', 'Z', 'X'].includes(state));
}

/** Sends SIGKILL to a process and its descendants, and returns the descendants. They need a moment to end. */
export function killTree(pid: number): ProcessEntry[] {
  // A stopped parent starts no further child, and does not notice that its children die.
  unlessGone(() => process.kill(pid, 'SIGSTOP'));
  const descendants = descendantsOf(pid);
  for (const one of [...descendants.map((entry) => entry.pid), pid]) unlessGone(() => process.kill(one, 'SIGKILL'));
  return descendants;
}

function entryOf(pid: number): ProcessEntry | undefined {
  const stat = unlessGone(() => readFileSync(`/proc/${pid}/stat`, 'utf8'));
  if (!stat) return undefined;
  // The name of the program, in parentheses, may contain anything. The state after it is field 3 in proc(5).
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const field = (number: number): string => fields[number - 3] as string;
  // The state is that of the main thread, which may end before the others.
  const isZombie = ['Z', 'X'].includes(field(3)) && Number(field(20)) <= 1;
  return { pid, parent: Number(field(4)), startedAt: field(22), isZombie, state: field(3) };
}

/** A system may also hide the processes of other users. */
function unlessGone<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch (error) {
    if (['ENOENT', 'ESRCH', 'EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}
