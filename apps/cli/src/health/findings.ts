import {
  DISK_FULL,
  FOLDER_PROBLEM,
  INTERNAL_ERROR,
  LOGIN_REFUSED,
  SERVICE_DENIED,
  TIMELINE_BLOCKED,
} from '@tidemark/kernel';
import type { DatabaseFacts } from '@tidemark/stores/maintenance';
import type { TablesReport } from '@tidemark/tables';
import type { Queue, WorkerStatus } from '@tidemark/wire/responses';
import type { Read } from '../kit/api.ts';
import { SERVICES } from '../kit/addresses.ts';
import type { Rejects } from './rejects.ts';
import { type Health, skewOf, type Stream, type Survey } from './survey.ts';
import { EXIT, shortened } from '../kit/terminal.ts';

export const AREAS = ['services', 'settings', 'tables', 'stores', 'rights', 'clocks', 'queues', 'fold'] as const;
type Area = (typeof AREAS)[number];

/** Whatever is not `ok` says what to do. */
export type Finding = { readonly area: Area; readonly what: string } & (
  | { readonly level: 'ok' }
  | { readonly level: 'error' | 'warning' | 'skipped'; readonly cure: string }
);

export const ok = (area: Area, what: string): Finding => ({ level: 'ok', area, what });
const at =
  (level: 'error' | 'warning' | 'skipped') =>
  (area: Area, what: string, cure: string): Finding => ({ level, area, what, cure });
export const [error, warning, skipped] = [at('error'), at('warning'), at('skipped')];

/** Leases and claims of ids allow for 5 seconds between any two hosts (DDP-7). */
const SKEW_MS_MAX = 5000;
const SKEW_MS_NOTABLE = 2000;
const WAITING_MS_MAX = 60_000;
const FULL_SHARE = 0.8;
const SAME_KIND_MAX = 10;

/** Works out what the responses of the services mean for an operator. It does no I/O. */
export function judge({ services, queues, streams, worker, rejects, table_files, gaps }: Survey): Finding[] {
  return [
    ...services.flatMap(judgeHealth),
    ...gaps.map(({ service, problem }) => {
      const [area, { app }] = [AREA_OF_GAP[service], SERVICES[service]];
      return problem.exitCode === EXIT.denied
        ? skipped(area, `${app} does not show you its ${service === 'ingest' ? 'tables' : 'backlog'}`, OBSERVE)
        : error(area, `${app}: ${problem.message}`, `the log of ${app} has the reason`);
    }),
    ...judgeTables(table_files),
    ...(rejects?.length ? orElse(rejects.map(judgeRejects), ok('tables', 'no rejects')) : []),
    ...(queues === null ? [] : orElse(queues.flatMap(judgeQueue), ok('queues', 'no old events and no dead letters'))),
    ...(worker === null ? [] : judgeFold(worker, streams ?? [])),
  ];
}

const AREA_OF_GAP = { relay: 'queues', ingest: 'tables', fold: 'fold' } as const;

const OBSERVE = "use a token with the right observe: tidemark token --name doctor --actions observe --tenants '*'";

/** Returns the first few findings, errors first, or `fine` if there are none. */
export function orElse(findings: readonly Finding[], fine: Finding): Finding[] {
  if (findings.length === 0) return [fine];
  const first = findings.toSorted((a, b) => Number(b.level === 'error') - Number(a.level === 'error'));
  const more = first.splice(SAME_KIND_MAX).length;
  return more === 0
    ? first
    : [...first, warning(fine.area, `${more} more findings`, 'fix those above, and run this again')];
}

/** The settings that locate the store of each health check. */
const PLACES: Readonly<Record<string, string>> = {
  op_store: 'RELAY_STORE and FOLD_OP_STORE',
  broker: 'TIDEMARK_BROKER',
  dedupe: 'INGEST_DEDUPE',
  views: 'FOLD_VIEWS',
};

function judgeHealth({ service, url, status, checks, warnings, skew_ms, error: failure }: Health): Finding[] {
  const { app } = SERVICES[service];
  if (failure !== null) {
    const cure = `start it (tidemark start), or give its address with --${service} or --context`;
    return [error('services', `${app}: ${failure.replace(/; start .*/, '')}`, cure)];
  }
  const failed = Object.entries(checks).filter(([, result]) => result !== 'ok');
  const passed = Object.keys(checks).filter((name) => checks[name] === 'ok' && name !== 'queues');
  return [
    status === 'ok'
      ? ok('services', `${app} is ready at ${url}`)
      : error(
          'services',
          `${app} at ${url} is ${status}`,
          'fix its failing checks, or wait until its start or stop is over',
        ),
    ...(passed.length > 0 ? [ok('stores', `${app} reaches ${passed.join(', ')}`)] : []),
    ...(checks.queues === 'ok' ? [ok('queues', `${app} has verified the topology of the queues`)] : []),
    ...failed.map(([name, result]) => judgeCheck(app, name, result)),
    ...warnings.map((text) =>
      warning('settings', `${app}: ${text}`, `do as it says, and restart ${app} if you change a setting`),
    ),
    ...(skew_ms === null ? [] : [judgeClock(app, skew_ms)]),
  ];
}

function judgeCheck(app: string, name: string, result: string): Finding {
  if (name === 'queues') {
    const cure = `restore what the line "queue misconfigured" in the log of ${app} names; ${app} then becomes ready by itself`;
    return error('queues', `${app}: the configuration of a queue was changed in the broker`, cure);
  }
  // Such a result is a summary of the service, which says more than a general cure.
  if (result.endsWith(LOGIN_REFUSED) || result.startsWith(SERVICE_DENIED) || result === TIMELINE_BLOCKED)
    return error('stores', `${app}: ${name}: ${result}`, `the log of ${app} has the full reason, and the cure`);
  const store = `the store${name in PLACES ? ` (${PLACES[name]})` : ''}`;
  const cure =
    result === DISK_FULL
      ? `free space on the disk of ${store}`
      : result === INTERNAL_ERROR
        ? `check that the tables of ${store} exist and that ${app} may use them`
        : `check that ${store} runs and that ${app} can connect to it`;
  return error('stores', `${app}: ${name}: ${result}`, `${cure}; the log of ${app} has the full reason`);
}

function judgeClock(owner: string, skewMs: number): Finding {
  const ms = Math.abs(skewMs);
  if (ms < SKEW_MS_NOTABLE) return ok('clocks', `${owner} agrees with this machine`);
  const what = `${owner} is ${Math.round(ms / 1000)} s ${skewMs > 0 ? 'ahead of' : 'behind'} this machine`;
  return (ms < SKEW_MS_MAX ? warning : error)('clocks', what, 'synchronise both with NTP: leases allow for 5 s');
}

export const MEND_FILE = 'mend the file, which is read again by itself; until then its changes are not used';

export function judgeTables({ ingest, fold }: Survey['table_files']): Finding[] {
  if (ingest === null && fold === null) return [];
  const [ofIngest, ofFold] = [ingest?.problems ?? [], fold?.problems ?? []];
  const findings = [...new Set([...ofIngest, ...ofFold])].map((problem) => {
    const who = [
      ...(ofIngest.includes(problem) ? ['ingest'] : []),
      ...(ofFold.includes(problem) ? ['fold-worker'] : []),
    ];
    const what = `${who.join(' and ')}: ${problem}`;
    if (!problem.startsWith(FOLDER_PROBLEM))
      return error('tables', `${what} (tenant ${problem.split('/')[0]})`, MEND_FILE);
    // A fold-worker may have the older setting without the folder. That matters only if tables have rules for it.
    const isHarmless = !ofIngest.includes(problem) && Object.keys({ ...ingest?.rules, ...fold?.rules }).length === 0;
    return isHarmless
      ? null
      : error('tables', what, 'check TIDEMARK_TABLES_DIR, and that the service may read that folder');
  });
  const found = findings.filter((one) => one !== null);
  // Invalid files explain why the rules differ.
  const differing =
    ingest !== null && fold !== null && (found.length === 0 || fold.folder === null) ? differences(ingest, fold) : [];
  const placeholders = (ingest?.placeholders ?? []).map(({ stream, secret }) =>
    warning(
      'tables',
      `${stream} refuses every delivery of Stripe, because its secret is still a placeholder`,
      `replace the line in the file ${secret} in INGEST_SECRETS_DIR (default: secrets) with the signing secret of the endpoint`,
    ),
  );
  const short = (ingest?.short_keys ?? []).map(({ stream, secret }) =>
    warning(
      'tables',
      `${stream} accepts a signing key of less than 16 bytes, which can be guessed`,
      `replace it at the sender and in the file ${secret} in INGEST_SECRETS_DIR; if the line is a comment, begin it with "# "`,
    ),
  );
  return orElse([...found, ...differing, ...placeholders, ...short], ok('tables', 'all files of tables are in use'));
}

function differences(ingest: TablesReport, fold: TablesReport): Finding[] {
  const streams = Object.keys({ ...ingest.rules, ...fold.rules }).filter(
    (one) => ingest.rules[one] !== fold.rules[one],
  );
  const cure = 'give both services the same TIDEMARK_TABLES_DIR; the events are in the log, and are counted then';
  return streams.map((stream) => {
    const what =
      fold.folder === null
        ? `${stream} has totals or indexes, but the fold-worker reads no folder of tables`
        : `ingest (${ingest.folder ?? 'no folder'}) and the fold-worker (${fold.folder}) have different totals or indexes for ${stream}`;
    return error('tables', what, cure);
  });
}

function judgeRejects({ stream, count, error: reason }: Rejects): Finding {
  const last = reason === null ? '' : `; the last: ${shortened(reason)}`;
  const cure = `read them with tidemark documents ${quoted(stream)}, and erase that stream when they are dealt with`;
  return warning('tables', `${stream} has ${count ?? 'some'} rejected records of a sender${last}`, cure);
}

/** Ops that became no document, as far as this worker has seen them since it started. */
export function notFolded({ not_folded = [] }: Read<WorkerStatus>): Finding[] {
  return not_folded.map(({ stream, domain, ops, has_reducer }) => {
    const why = has_reducer
      ? `the reducer of the domain ${domain} does not declare them`
      : `the domain ${domain} has no reducer`;
    const cure = 'if they should be documents, declare them in FOLD_REDUCERS and raise the revision (docs/reducers.md)';
    return warning('fold', `${ops} ops of ${stream} were not folded: ${why}`, cure);
  });
}

function* queueProblems({
  tenant,
  messages,
  bytes,
  bytes_max,
  oldest_ms,
  dead_letters,
}: Read<Queue>): Generator<Finding> {
  const share = Number(bytes) / Number(bytes_max);
  if (share >= FULL_SHARE) {
    const cure = 'find out why the relay is behind, or raise INGEST_QUEUE_BYTES: a full queue refuses events';
    yield warning('queues', `the queue of tenant ${tenant} is ${Math.floor(100 * share)} % full`, cure);
  }
  if (oldest_ms > WAITING_MS_MAX) {
    const what = `${messages} events of tenant ${tenant} are queued, the oldest for ${Math.round(oldest_ms / 1000)} s`;
    yield warning('queues', what, 'look for failing appends in the log of the relay');
  }
  if (dead_letters !== 0) {
    const cure = `read the reasons, then replay or drop them: tidemark dlq list --tenant ${tenant}`;
    yield warning('queues', `tenant ${tenant} has ${dead_letters} dead letters`, cure);
  }
}

const judgeQueue = (queue: Read<Queue>): Finding[] => [...queueProblems(queue)];

const judgeFold = (worker: Read<WorkerStatus>, streams: readonly Stream[]): Finding[] =>
  orElse([...foldProblems(worker, streams)], ok('fold', 'nothing is stuck or parked'));

function* foldProblems(worker: Read<WorkerStatus>, streams: readonly Stream[]): Generator<Finding> {
  const { feed_fault, stuck, refused = 0, oldest_ms, lag_ops } = worker;
  if (feed_fault !== null)
    yield error('fold', `the change feed fails: ${feed_fault}`, 'restore the access of the fold-worker to the log');
  for (const { stream, kind, message } of stuck)
    yield error('fold', `${stream} is stuck (${kind}): ${message}`, 'fix that reason: the worker retries by itself');
  if (refused > 0)
    yield warning(
      'fold',
      `the views cannot store the ids of ${refused} streams`,
      'use shorter ids; the log names them',
    );
  if (oldest_ms > WAITING_MS_MAX && (worker.pending > 0 || stuck.length === 0))
    yield warning(
      'fold',
      `${lag_ops} ops wait, for up to ${Math.round(oldest_ms / 1000)} s`,
      'see tidemark fold holes, or add workers',
    );
  yield* notFolded(worker);
  for (const { stream, parked, lag } of streams) {
    if (parked)
      yield warning(
        'fold',
        `${stream} has ${parked} parked ops`,
        `read the reasons, then retry or drop them: tidemark fold parked ${quoted(stream)}`,
      );
    if (lag !== null && lag < 0n)
      yield error(
        'fold',
        `${stream} is folded beyond its head`,
        `${SAME_LOG}; after a restore of the log, rebuild the views`,
      );
  }
  if (streams.length > 0 && worker.pending === 0 && streams.every(({ folded_through }) => folded_through === 0n))
    yield warning(
      'fold',
      'the relay has ops, but the fold-worker has folded none and is idle',
      `if this lasts, ${SAME_LOG}`,
    );
}

const SAME_LOG = 'check that RELAY_STORE and FOLD_OP_STORE name the same log';

/**
 * Quotes a name for a shell. A suggested command may be pasted into one, and any writer can choose the name of a
 * stream.
 */
export const quoted = (name: string): string => (/^[\w.-]+$/.test(name) ? name : `'${name.replaceAll("'", `'\\''`)}'`);

/** `fromMs` and `untilMs` enclose the moment at which the facts were read. */
export function* judgeDatabase(facts: DatabaseFacts, fromMs: number, untilMs: number): Generator<Finding> {
  const { role, connections, connectionsMax, tables, denied } = facts;
  const load = `Postgres ${facts.version} has ${connections} of ${connectionsMax} connections in use`;
  yield connections < FULL_SHARE * connectionsMax
    ? ok('stores', load)
    : warning('stores', load, 'lower the settings *_PG_POOL_MAX, raise max_connections, or add a pooler');
  if (facts.isReadOnly) yield error('stores', 'Postgres is read-only', 'point DATABASE_URL at the primary');
  if (!facts.syncs)
    yield warning('stores', 'Postgres runs with fsync off: a power cut can lose acknowledged writes', 'set fsync = on');
  if (denied.length > 0)
    yield error(
      'rights',
      `the role ${role} lacks rights on ${denied.join(', ')}`,
      `as their owner: GRANT SELECT, INSERT, UPDATE, DELETE ON ${denied.join(', ')} TO ${role}`,
    );
  else if (tables === 0 && !facts.mayCreate)
    yield error(
      'rights',
      `the role ${role} finds no tables and may not create them`,
      'start each service once as the owner of the database',
    );
  else yield ok('rights', `the role ${role} may ${tables === 0 ? 'create' : 'read and write'} the tables in Postgres`);
  yield judgeClock('Postgres', skewOf(facts.nowMs, fromMs, untilMs) ?? 0);
}
