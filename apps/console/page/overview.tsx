import type { ComponentChildren as Children } from 'preact';
import type { Ready, Stats, StreamHead, WorkerStatus } from '@tidemark/wire/responses';
import { type Page, SERVICES, type Service, get, list, whole } from './api.ts';
import { Chart, type Point } from './chart.tsx';
import { Findings } from './findings.tsx';
import { isAfterRestore } from './log.ts';
import { QUEUES } from './queues.tsx';
import { RejectsNotice } from './rejects.tsx';
import { type Replica, rateOf, totalOf, withStats } from './replicas.ts';
import { type Loading, paced, useLoad } from './state.ts';
import { STREAM_COLUMNS, StripLegend } from './streams.tsx';
import { PARKED_COUNT_MAX, type Summary, summaryOfAll } from './summary.ts';
import { bytes, count, duration, percent, rate, sum } from './text.ts';
import { Badge, Card, Facts, Heading, Loaded, Table } from './widgets.tsx';

const SLOW_MS = 10_000;
const HISTORY_SECS = 300;
const GAP_SECS = 30;

/** These outlive the view, so that the charts go on after a look at another one. */
const known: Record<Service, Replica[]> = { ingest: [], relay: [], 'fold-worker': [] };
const histories = { rates: [] as Point[], backlog: [] as Point[] };

function record(history: Point[], values: (number | bigint | null | undefined)[]): readonly Point[] {
  const [now, last = 0] = [Date.now() / 1000, history.at(-1)?.[0]];
  // The answers of one round arrive one by one.
  const time = now - last < 1.5 ? history.pop()![0] : now;
  if (last > 0 && now - last > GAP_SECS) history.push([last + 1, ...values.map(() => null)]);
  history.push([time, ...values.map((value) => (typeof value === 'bigint' ? Number(value) : (value ?? null)))]);
  while (history[0]![0] < now - HISTORY_SECS) history.shift();
  return history;
}

function useService(name: Service) {
  const { value: replicas, error } = useLoad(async () => {
    const stats = await get<Stats>(name, '/v1/stats');
    return (known[name] = withStats(known[name], stats));
  });
  // This is loaded rarely, but at once when the service stops or starts responding.
  const isAway = `${error !== undefined}`;
  const ready = useLoad(() => get<Ready>(name, '/readyz'), isAway, SLOW_MS);
  // If the console itself does not respond, nothing is known of the services.
  const refusal = ready.error?.status === 0 ? undefined : ready.error;
  const outage = refusal && { what: `${name}: ${refusal.message}`, cure: `read the log of ${name}` };
  const readiness = refusal ? 'not ready' : ready.error ? 'not known' : ready.value && 'ready';
  const { checks = {}, warnings = [] } = ready.value ?? {};
  return {
    name,
    readiness,
    replicas: replicas?.length ?? 0,
    facts: { app: name, outage: outage ?? null, checks, warnings },
    total: (counter: string) => replicas && totalOf(replicas, counter),
    rate: (counter: string) => replicas && rateOf(replicas, counter),
  };
}

/** What the log holds. `at` is when the relay was asked, and is missing if the numbers are live. */
type Log = Pick<Summary, 'streams' | 'heads' | 'next'> & { readonly at?: string };

/** On DynamoDB the relay's list costs reads for each stream. So it is read once, while the fold-worker is away. */
async function readRelay(): Promise<Log> {
  const streams = list<StreamHead>('relay', '/v1/streams', 'streams', 'stream', { order: 'store' });
  const { items, next } = await streams.page(null, 10_000);
  const at = new Date().toLocaleTimeString('en-GB');
  return { streams: BigInt(items.length), heads: sum(items, ({ head }) => head), next, at };
}

function useSystem() {
  const summary = useLoad(summaryOfAll, '', ({ streams }) => paced(Number(streams)));
  const isFoldAway = summary.error !== undefined;
  const ofRelay = useLoad(async () => (isFoldAway ? readRelay().catch(() => null) : null), `${isFoldAway}`, null);
  const log: Log | undefined = summary.value ?? ofRelay.value ?? undefined;
  return {
    ingest: useService('ingest'),
    relay: useService('relay'),
    'fold-worker': useService('fold-worker'),
    queues: useLoad(() => whole(QUEUES)),
    summary,
    log,
    status: useLoad(() => get<WorkerStatus>('fold-worker', '/v1/fold')),
  };
}

type System = ReturnType<typeof useSystem>;

export function Overview() {
  const system = useSystem();
  const { ingest, relay, 'fold-worker': fold, queues, summary } = system;
  const rates = [ingest.rate('stored'), relay.rate('appended'), fold.rate('folded'), ingest.rate('duplicate')];
  const backlog = [queues.value && sum(queues.value.items, (queue) => queue.messages), summary.value?.lag_ops];
  return (
    <>
      <div class="spread">
        <Heading title="Overview">The path of an event, from ingest to its document.</Heading>
        <div class="chips">
          {SERVICES.map((name) => system[name]).map(({ name, readiness, replicas }) => (
            <Badge tone={readiness === 'not ready' ? 'bad' : readiness === 'ready' ? 'good' : ''}>
              {name}
              {replicas > 1 && ` ×${replicas}`} {readiness}
            </Badge>
          ))}
        </div>
      </div>
      <RejectsNotice streams={summary.value?.rejects ?? []} />
      <Findings
        services={SERVICES.map((name) => system[name].facts)}
        queues={queues.value?.items ?? null}
        worker={system.status.value ?? null}
        different_duplicates={ingest.total('different') ?? null}
        rejected_records={ingest.total('rejected') ?? null}
        truncated_seqs={system['fold-worker'].total('truncated') ?? null}
        foremost={summary.value?.foremost ?? []}
      />
      <EventPath {...system} />
      <div class="pair">
        <Card title="Events per second">
          <Chart names={['Accepted', 'Appended', 'Folded', 'Duplicates']} points={record(histories.rates, rates)} />
        </Card>
        <Card title="Backlog">
          <Chart names={['Queued events', 'Ops to fold']} points={record(histories.backlog, backlog)} />
        </Card>
      </div>
      <Card title="Streams, those that need attention first" aside={<StripLegend />}>
        <Loaded of={summary}>
          {({ foremost }) => (
            <Table
              rows={foremost}
              columns={STREAM_COLUMNS}
              keyOf={({ stream }) => stream}
              empty="No streams yet. Post an event to ingest, or push an op to the relay."
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

/** A sum over a list; a lower bound if the list was not read to its end. */
const total = <Item,>({ value }: Loading<Page<Item>>, of: (item: Item) => bigint) =>
  atLeast(value && sum(value.items, of), Boolean(value?.next));

const atLeast = (value: bigint | undefined, isPartial: boolean): string => `${isPartial ? '≥ ' : ''}${count(value)}`;

const Alarm = ({ to, text }: { to: string; text: string }) =>
  /[1-9]/.test(text) ? (
    <a class="badge bad" href={to}>
      {text}
    </a>
  ) : (
    <>{text}</>
  );

function EventPath({ ingest, relay, 'fold-worker': fold, queues, summary: { value: all }, log }: System) {
  const [stored, duplicates] = [ingest.total('stored'), ingest.total('duplicate')];
  const oldestMs = queues.value?.items.reduce((most, { oldest_ms: ms }) => (ms > most ? ms : most), 0n);
  const isRestored = log !== undefined && isAfterRestore(log.heads);
  const isPartial = Boolean(log?.next);
  const folded = (value: bigint | undefined) => atLeast(value, isPartial && all !== undefined);
  const parked = all && all.parked_most >= PARKED_COUNT_MAX ? atLeast(all.parked, true) : folded(all?.parked);
  return (
    <ol class="path">
      <Stage name="Ingest" value={count(stored)} unit="accepted since its start" flow={ingest.rate('stored') ?? null}>
        {{
          Duplicates: count(duplicates),
          'Dedupe hit rate': percent(duplicates ?? 0n, (stored ?? 0n) + (duplicates ?? 0n)),
          Rejected: count(ingest.total('rejected')),
          Refused: count(ingest.total('refused')),
        }}
      </Stage>
      <Stage
        name="Queue"
        value={total(queues, (queue) => queue.messages)}
        unit="events waiting"
        flow={relay.rate('appended') ?? null}
      >
        {{
          Size: queues.value ? bytes(sum(queues.value.items, (queue) => queue.bytes)) : '–',
          Oldest: oldestMs ? duration(oldestMs) : '–',
          'Dead letters': <Alarm to="#/dead-letters" text={total(queues, (queue) => queue.dead_letters)} />,
        }}
      </Stage>
      <Stage
        name="Log"
        value={isRestored ? count(relay.total('appended')) : atLeast(log?.heads, isPartial)}
        unit={isRestored ? 'events appended since its start' : `ops appended${log?.at ? ` by ${log.at}` : ''}`}
        flow={fold.rate('folded') ?? null}
      >
        {{
          Streams: atLeast(log?.streams, isPartial),
          'Pushes per second': rate(relay.rate('pushes')),
          Redeliveries: count(relay.total('repeated')),
        }}
      </Stage>
      <Stage
        name="Fold"
        value={isRestored ? count(fold.total('folded')) : folded(all?.watermarks)}
        unit={isRestored ? 'ops folded since its start' : 'ops the fold has passed'}
      >
        {{
          Lag: folded(all?.lag_ops),
          Holes: folded(all?.holes),
          'Parked ops': <Alarm to="#/parked" text={parked} />,
          'Without a reducer': folded(all?.not_folded),
        }}
      </Stage>
    </ol>
  );
}

/** `flow` is the number of events per second to the next stage, or null while that is unknown. */
function Stage(props: {
  name: string;
  value: string;
  unit: string;
  flow?: number | null;
  children: Record<string, Children>;
}) {
  const { name, value, unit, flow, children } = props;
  return (
    <li>
      <section class="card stage">
        <div>
          <h2>{name}</h2>
          <strong data-fact={name}>{value}</strong>
          <p>{unit}</p>
        </div>
        <Facts of={children} />
      </section>
      {flow !== undefined && (
        <div class={flow ? 'flow moving' : 'flow'}>
          <span>
            <b>{rate(flow)}</b>/s
          </span>
          <i />
        </div>
      )}
    </li>
  );
}
