import { hash } from 'node:crypto';
import type { Concerns } from '@tidemark/fold/concerns';
import { highest } from '@tidemark/kernel';
import { counted } from '@tidemark/kernel/counted';
import { rejectsTable } from '@tidemark/tables';
import { type QueryWarning, decodeEvent, streamName } from '@tidemark/wire';
import type { DeadLetter, StreamEnds, TableIntake } from '@tidemark/wire/responses';
import { errorOfReject } from '../health/rejects.ts';
import { type Api, type Read, segment, streamRoute } from '../kit/api.ts';
import { EXIT, Problem, type Progress, shortened } from '../kit/terminal.ts';
import { someOf } from './notes.ts';
import { readToHead } from './to-head.ts';

export interface Search {
  readonly relay: Api;
  readonly tenant: string;
  readonly table: string;
  readonly concerns: Pick<Concerns, 'sinceMs' | 'needsRecord' | 'includes'>;
  /** What earlier searches have found, which is not reported again. */
  readonly reviewed?: { readonly ids: ReadonlySet<string>; readonly rejectsThrough: bigint };
  readonly report: Progress;
}

export interface UnstoredWarning extends QueryWarning {
  /** Identifies each of the things that it counts, so that a later search can skip them. */
  readonly ids?: readonly string[];
}

export interface Unstored {
  readonly warnings: readonly UnstoredWarning[];
  /** The seq through which the table's rejects were searched. */
  readonly rejectsThrough: bigint;
  /** A relay of 0.3.0 reports no losses of its queue, and its own clock can falsify the age of queued events. */
  readonly isRelayOld: boolean;
}

export const NONE_UNSTORED: Unstored = { warnings: [], rejectsThrough: 0n, isRelayOld: false };

/** Ingest stamps an event before it queues it, and its clock may be behind. */
export const ARRIVAL_LAG_MS = 60_000;

/**
 * Finds acknowledged events that concern a read, but are not in the table's log (QRY-8). Call it when the queue has
 * drained, and before reading the table's head: a dead letter that is replayed meanwhile is then named or folded.
 */
export async function findUnstored(search: Search): Promise<Unstored> {
  const { relay, tenant, table } = search;
  const letters = await findDeadLetters(search);
  const intake = await unless(
    EXIT.notFound,
    relay.request<TableIntake>('GET', `/v1/intake/${segment(tenant)}/${segment(table)}`),
  );
  const rejects = intake?.has_rejects === false ? NONE_UNSTORED : await findRejects(search);
  const ofBroker = intake === null ? [] : brokerWarnings(search, intake);
  const warnings = [...letters, ...rejects.warnings, ...ofBroker];
  return { warnings, rejectsThrough: rejects.rejectsThrough, isRelayOld: intake === null };
}

/** A reject passes the queue like an event, so it can become a dead letter too. */
async function findDeadLetters(search: Search): Promise<UnstoredWarning[]> {
  const { relay, tenant, table, concerns, reviewed, report } = search;
  const route = `/v1/dead-letters/${segment(tenant)}`;
  const letters = await unless(EXIT.notFound, Array.fromAsync(relay.list<DeadLetter>(route, 'dead_letters')));
  const found: Read<DeadLetter>[] = [];
  let isDenied = false;
  for (const letter of letters ?? []) {
    if (letter.table !== table && letter.table !== rejectsTable(table)) continue;
    if (reviewed?.ids.has(identifyLetter(letter))) continue;
    report(`checking the dead letter ${letter.id}`);
    const arrivedMs = arrivalOf(letter, concerns);
    let record: string | null = null;
    if (!isDenied && concerns.needsRecord(arrivedMs)) {
      const response = await relay.send('GET', `${route}/${segment(String(letter.id))}`);
      if (![200, 403, 404].includes(response.status)) throw relay.refusal(response);
      isDenied = response.status === 403;
      if (response.status === 200) record = parseLetter(relay.jsonOf<DeadLetter>(response), table);
    }
    if (concerns.includes(arrivedMs, record)) found.push(letter);
  }
  if (found.length === 0) return [];
  const ids = found.map(({ id }) => String(id));
  const verb = ids.length === 1 ? 'is' : 'are';
  const what = `${counted(ids.length, 'dead letter')} of ${table} ${verb} not included (${someOf(ids)})`;
  const unknown = isDenied ? ', and only a token with admin on the tenant can read whose they are' : '';
  const fix = `a replay can change this result; see tidemark dlq list --tenant ${tenant}, and replay or drop them`;
  const message = `${what}${unknown}: ${fix}`;
  return [{ cause: 'dead-letters', count: BigInt(ids.length), message, ids: found.map(identifyLetter) }];
}

/** Includes the time, because a restored queue uses its ids again. */
const identifyLetter = ({ id, parked_at }: Read<DeadLetter>): string => `dead letter ${id} ${parked_at}`;
const identifyLoss = (time: string): string => `queue loss ${time}`;
const identifyReject = (value: string, arrivedAt: string): string =>
  `reject ${hash('sha256', arrivedAt + value).slice(0, 20)}`;

/** Returns NaN if it is unknown. An event arrives before it is parked, which is enough to rule out an old one. */
function arrivalOf({ arrived_at, parked_at }: Read<DeadLetter>, { sinceMs }: Search['concerns']): number {
  if (arrived_at !== undefined) return Date.parse(arrived_at);
  return Date.parse(parked_at) < sinceMs - ARRIVAL_LAG_MS ? Date.parse(parked_at) : Number.NaN;
}

function parseLetter(letter: Read<DeadLetter>, table: string): string | null {
  try {
    const { data } = decodeEvent(Buffer.from(letter.body ?? ''));
    return letter.table === table ? data : parseRejectedText(data);
  } catch {
    return null;
  }
}

function parseRejectedText(reject: string): string | null {
  try {
    return String((JSON.parse(reject) as { text: unknown }).text);
  } catch {
    return null;
  }
}

async function findRejects(search: Search): Promise<Pick<Unstored, 'warnings' | 'rejectsThrough'>> {
  const { relay, tenant, table, concerns, reviewed } = search;
  const stream = streamName(tenant, rejectsTable(table));
  const ends = await unless(EXIT.denied, relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`));
  if (ends === null) {
    const message = `the rejects of ${table} were not checked: this token needs the permission read on ${stream}`;
    return { warnings: [{ message }], rejectsThrough: 0n };
  }

  const { ids, others, lastError, firstMs } = await scanRejects(search, stream, ends);
  const count = BigInt(ids.length);
  const warnings: UnstoredWarning[] = [];
  // An erasure would also hide the rejects of other invoices.
  const when = others > 0n ? `, but only when its ${others} other rejects are dealt with too` : '';
  const fix = `clear them with tidemark erase ${stream}${when}`;
  if (count > 0n) {
    const subject = counted(count, `rejected record of ${table} is`, `rejected records of ${table} are`);
    const what = `${subject} not included (the last: ${shortened(lastError)})`;
    const message = `${what}: see tidemark documents ${stream}, send them again, and ${fix}`;
    warnings.push({ cause: 'rejects', count, message, ids });
  }
  // Retention deletes the oldest ops, so the first that remains tells how recent the deleted ones can be.
  const settledThrough = highest(BigInt(ends.erased_through ?? ends.floor), reviewed?.rejectsThrough ?? 0n);
  const deleted = BigInt(ends.floor) - settledThrough;
  if (deleted > 0n && !(firstMs < concerns.sinceMs - ARRIVAL_LAG_MS)) {
    const what = `retention has deleted rejects of ${table} through seq ${ends.floor}, so their arrival is unknown`;
    const message = `${what}: review them with tidemark documents ${stream}, and ${fix}`;
    warnings.push({ cause: 'deleted-rejects', count: deleted, message });
  }
  return { warnings, rejectsThrough: BigInt(ends.head) };
}

/** Reads every reject, since a log is not sorted by arrival. */
async function scanRejects(
  { relay, concerns, reviewed, report }: Search,
  stream: string,
  { floor, head }: Read<StreamEnds>,
): Promise<{ ids: string[]; others: bigint; lastError: string; firstMs: number }> {
  const ids: string[] = [];
  let all = 0n;
  let lastError = '';
  let firstMs: number | undefined;
  for await (const { ops, next } of readToHead(relay, stream, { since: BigInt(floor), head: BigInt(head) })) {
    report(`checking the rejects: seq ${next} of ${head}`);
    for (const { value, wall_clock } of ops) {
      const arrivedMs = Date.parse(wall_clock);
      firstMs ??= arrivedMs;
      const error = errorOfReject(value ?? '');
      if (error === null) continue;
      all++;
      if (!concerns.includes(arrivedMs, parseRejectedText(value ?? ''))) continue;
      const id = identifyReject(value ?? '', wall_clock);
      if (reviewed?.ids.has(id)) continue;
      ids.push(id);
      lastError = error;
    }
  }
  return { ids, others: all - BigInt(ids.length), lastError, firstMs: firstMs ?? Infinity };
}

function brokerWarnings({ tenant, concerns, reviewed }: Search, intake: Read<TableIntake>): UnstoredWarning[] {
  const losses = intake.queue_losses.filter(
    (time) => Date.parse(time) >= concerns.sinceMs && !reviewed?.ids.has(identifyLoss(time)),
  );
  const warnings = losses.map((time): UnstoredWarning => {
    const what = `the queue of tenant ${tenant} was replaced, purged or rolled back before ${time}`;
    const fix = 'send the events of that time again; ranges that begin later get no warning';
    const message = `${what}, and may have lost events: ${fix}`;
    return { cause: 'queue-losses', count: 1n, message, ids: [identifyLoss(time)] };
  });
  const count = BigInt(intake.former_dead_letters);
  if (count > 0n) {
    const what = `the former broker holds ${count} dead letters of tenant ${tenant}, which cannot be checked`;
    warnings.push({
      cause: 'dead-letters',
      count,
      message: `${what}: set TIDEMARK_BROKER to it, and replay or drop them`,
    });
  }
  return warnings;
}

/** Resolves to null if the request fails with this exit code. */
function unless<T>(exitCode: number, request: Promise<T>): Promise<T | null> {
  return request.catch((error: unknown) => {
    if (error instanceof Problem && error.exitCode === exitCode) return null;
    throw error;
  });
}
