import type { DatabaseFacts } from '@tidemark/stores/maintenance';
import { checkFlow, type FlowFinding, isStoreCheck, type ServiceFacts } from '@tidemark/wire/checks';
import { SERVICES } from '../kit/addresses.ts';
import { type Health, skewOf, type Survey } from './survey.ts';
import { describeHeldVacuum } from './vacuum.ts';
import { EXIT } from '../kit/terminal.ts';

export const AREAS = [
  'services',
  'settings',
  'tables',
  'stores',
  'rights',
  'clocks',
  'queues',
  'fold',
  'consumers',
] as const;
type Area = (typeof AREAS)[number];

/** Whatever is not `ok` says what to do. */
export type Finding = { readonly area: Area; readonly what: string } & (
  | { readonly level: 'ok' }
  | { readonly level: FlowFinding['level'] | 'skipped'; readonly cure: string }
);

export const ok = (area: Area, what: string): Finding => ({ level: 'ok', area, what });
const at =
  (level: 'error' | 'warning' | 'skipped') =>
  (area: Area, what: string, fix: string): Finding => ({ level, area, what, cure: fix });
export const [error, warning, skipped] = [at('error'), at('warning'), at('skipped')];

/** Leases and claims of ids allow for 5 seconds between any two hosts (DDP-7). */
const SKEW_MS_MAX = 5000;
const SKEW_MS_NOTABLE = 2000;
const FULL_SHARE = 0.8;

/** What stops or drops data. */
export const flowFindings = (found: Survey, nowMs = Date.now()): FlowFinding[] =>
  checkFlow({ ...found, nowMs, services: found.services.map(factsOf) });

/** The findings about the flow of data, and what only `doctor` says about a survey. It does no I/O. */
export function judge(found: Survey): Finding[] {
  const { services, queues, worker, consumers, table_files, gaps } = found;
  const flow = flowFindings(found);
  const ifClean = (part: unknown, area: Area, what: string): Finding[] =>
    !part || flow.some((finding) => finding.area === area && finding.level !== 'note') ? [] : [ok(area, what)];
  return [
    ...services.flatMap(judgeHealth),
    ...flow,
    ...gaps.map(({ service, problem }) => {
      const [area, { app }] = [AREA_OF_GAP[service], SERVICES[service]];
      return problem.exitCode === EXIT.denied
        ? skipped(area, `${app} does not show you its ${service === 'ingest' ? 'tables' : 'backlog'}`, OBSERVE)
        : error(area, `${app}: ${problem.message}`, `the log of ${app} has the reason`);
    }),
    ...(table_files.ingest?.short_keys ?? []).map(({ stream, secret }) =>
      warning(
        'tables',
        `${stream} accepts a signing key of less than 16 bytes, which can be guessed`,
        `replace it at the sender and in the file ${secret} in INGEST_SECRETS_DIR; if the line is a comment, begin it with "# "`,
      ),
    ),
    ...ifClean(table_files.ingest ?? table_files.fold, 'tables', 'all table files are loaded'),
    ...ifClean(queues, 'queues', 'no old events and no dead letters'),
    ...ifClean(worker, 'fold', 'nothing is stuck or parked'),
    ...ifClean(consumers?.length, 'consumers', 'no consumer or webhook is failing or stalled'),
  ];
}

const AREA_OF_GAP = { relay: 'queues', ingest: 'tables', fold: 'fold' } as const;

const OBSERVE = "use a token with the permission observe: tidemark token --name doctor --actions observe --tenants '*'";

function factsOf({ service, url, status, checks, warnings, error: failure }: Health): ServiceFacts {
  const { app } = SERVICES[service];
  const facts = { app, checks, warnings };
  if (failure !== null) {
    const fix = `start it (tidemark start), or give its address with --${service} or --context`;
    return { ...facts, outage: { what: `${app}: ${failure.replace(/; start .*/, '')}`, cure: fix } };
  }
  const fix = 'fix its failing checks, or wait until it has started or stopped';
  return { ...facts, outage: status === 'ok' ? null : { what: `${app} at ${url} is ${status}`, cure: fix } };
}

function judgeHealth({ service, url, status, checks, skew_ms, replicas }: Health): Finding[] {
  const reached = replicas === undefined ? '' : ` (${replicas} replicas)`;
  const { app } = SERVICES[service];
  const passed = Object.keys(checks).filter((name) => checks[name] === 'ok' && isStoreCheck(name));
  return [
    ...(status === 'ok' ? [ok('services', `${app} is ready at ${url}${reached}`)] : []),
    ...(passed.length > 0 ? [ok('stores', `${app} reaches ${passed.join(', ')}`)] : []),
    ...(checks.queues === 'ok' ? [ok('queues', `${app} has verified the topology of the queues`)] : []),
    ...(skew_ms === null ? [] : [judgeClock(app, skew_ms)]),
  ];
}

function judgeClock(owner: string, skewMs: number): Finding {
  const ms = Math.abs(skewMs);
  if (ms < SKEW_MS_NOTABLE) return ok('clocks', `${owner} agrees with this machine`);
  const what = `${owner} is ${Math.round(ms / 1000)} s ${skewMs > 0 ? 'ahead of' : 'behind'} this machine`;
  return (ms < SKEW_MS_MAX ? warning : error)('clocks', what, 'synchronise both with NTP: leases allow for 5 s');
}

/** `fromMs` and `untilMs` enclose the moment at which the facts were read. */
export function* judgeDatabase(facts: DatabaseFacts, fromMs: number, untilMs: number): Generator<Finding> {
  const { role, connections, connectionsMax, tables, denied, schemaProblem } = facts;
  const load = `Postgres ${facts.version} has ${connections} of ${connectionsMax} connections in use`;
  yield connections < FULL_SHARE * connectionsMax
    ? ok('stores', load)
    : warning('stores', load, 'lower the settings *_PG_POOL_MAX, raise max_connections, or add a pooler');
  if (facts.isReadOnly) yield error('stores', 'Postgres is read-only', 'point DATABASE_URL at the primary');
  if (!facts.syncs)
    yield warning('stores', 'Postgres runs with fsync off: a power cut can lose acknowledged writes', 'set fsync = on');
  const held = describeHeldVacuum(facts.vacuumHolders);
  if (held !== null) yield warning('stores', held.what, held.fix);
  if (schemaProblem?.isFatal === false) yield warning('stores', schemaProblem.what, schemaProblem.fix);
  if (schemaProblem?.isFatal) yield error('stores', schemaProblem.what, schemaProblem.fix);
  else if (denied.length > 0)
    yield error(
      'rights',
      `the role ${role} lacks privileges on ${denied.join(', ')}`,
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

export const unreadStreams = ({ streams }: Survey): string =>
  `only the first ${streams?.length ?? 0} streams were read: others may lag, or have parked ops or rejects`;
