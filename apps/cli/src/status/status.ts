import { counted } from '@tidemark/kernel/counted';
import { parsePartitionName } from '@tidemark/wire';
import { ALL_SERVICES, SERVICES } from '../kit/addresses.ts';
import { type Command, wholeOption } from '../kit/command.ts';
import { apisOf, targetOptions } from '../context/contexts.ts';
import { flowFindings, unreadStreams } from '../health/findings.ts';
import { type Health, type Stream, type Survey, survey } from '../health/survey.ts';
import { complain, EXIT, say, sayJson, sayTable, shortened, withProgress } from '../kit/terminal.ts';
import { sum } from '../kit/api.ts';

export const status: Command = {
  summary: 'show services, queues and streams, and whatever stops or drops data, on one screen',
  options: {
    'rows N': 'rows per table; default 10, and --json has all',
    all: 'read every stream, as --json does; default: the first 5,000',
    ...targetOptions(...ALL_SERVICES),
  },
  notes: ['Problems come first. Tokens need observe on all tenants and streams.'],
  async run(call) {
    const rows = Number(wholeOption(call, 'rows') ?? 10n);
    const { apis } = apisOf(call);
    const found = await withProgress((report) => survey(apis, report, call.json || call.flags.has('all')));
    const { gaps, ...parts } = found;
    const errors = [
      ...found.services.flatMap(({ error }) => error ?? []),
      ...gaps.map(({ service, problem }) => `${SERVICES[service].app}: ${problem.message}`),
    ];
    if (call.json) sayJson({ totals: totalsOf(found), ...parts, findings: flowFindings(found), errors });
    else show(found, rows);
    errors.forEach(complain);
    return found.services.some((service) => stateOf(service) !== 'ready')
      ? EXIT.unavailable
      : gaps[0]?.problem.exitCode;
  },
};

function totalsOf({ queues, streams }: Survey) {
  // A view that is ahead of its log must not hide the lag of others.
  const total = (key: 'lag' | 'parked') =>
    streams?.every((stream) => stream[key] !== null)
      ? sum(streams.map((stream) => stream[key] ?? 0).filter((count) => count > 0))
      : null;
  return {
    streams: streams?.length ?? null,
    queued: queues && sum(queues.map(({ messages }) => messages)),
    lag: total('lag'),
    parked: total('parked'),
    dead_letters: queues && sum(queues.map(({ dead_letters }) => dead_letters)),
  };
}

function stateOf({ status, checks }: Health): string {
  const failing = Object.keys(checks).filter((name) => checks[name] !== 'ok');
  return `${status === 'ok' ? 'ready' : status}${failing.length > 0 ? `, failing: ${failing.join(', ')}` : ''}`;
}

/** A partitioned table gets one row with the sums of its streams, and the name of the one that lags most. */
function streamRow([name, all]: [string, Stream[]]): (string | bigint)[] {
  const streams = all.filter(({ stream }) => stream === name || parsePartitionName(stream) !== null);
  const figures = (['head', 'folded_through', 'lag', 'parked'] as const).map((key) =>
    streams.some((stream) => stream[key] === null) ? '?' : sum(streams.map((stream) => stream[key]!)),
  );
  const partition = streams.find(({ stream }) => stream !== name);
  if (partition === undefined) return [name, ...figures];
  const slowest = streams.reduce((most, stream) => ((stream.lag ?? 0n) > (most.lag ?? 0n) ? stream : most));
  const behind = slowest.lag ? `, slowest: ${slowest.stream} with lag ${slowest.lag}` : '';
  return [name, ...figures, `${parsePartitionName(partition.stream)!.partitions} partitions${behind}`];
}

function show(found: Survey, rowsMax: number): void {
  const table = (header: string[], rows: (string | number | bigint)[][] = []) => {
    if (rows.length > 0) sayTable([[], header, ...rows.slice(0, rowsMax)]);
    if (rows.length > rowsMax) say(`... and ${rows.length - rowsMax} more (--rows)`);
  };
  sayTable(found.services.map((service) => [SERVICES[service.service].app, service.url, stateOf(service)]));
  const totals = Object.entries(totalsOf(found)).map(([name, count]) => `${name.replace('_', ' ')} ${count ?? '?'}`);
  ['', totals.join(', ')].forEach(say);
  if (found.has_more_streams) say(`${unreadStreams(found)} (--all)`);
  table(
    ['REJECTED RECORDS', 'COUNT', 'LAST REASON'],
    found.rejects?.map((rejects) => [
      rejects.stream,
      rejects.count ?? '?',
      shortened(rejects.error ?? '? (no read permission)'),
    ]),
  );
  table(
    ['TENANT', 'QUEUED', 'OLDEST', 'DEAD LETTERS'],
    found.queues
      ?.toSorted((a, b) => Number(b.dead_letters) - Number(a.dead_letters) || b.oldest_ms - a.oldest_ms)
      .map((queue) => [queue.tenant, queue.messages, `${Math.round(queue.oldest_ms / 1000)} s`, queue.dead_letters]),
  );
  table(
    ['STREAM', 'HEAD', 'FOLDED', 'LAG', 'PARKED'],
    [...Map.groupBy(found.streams ?? [], ({ stream, table = stream }) => table)].map(streamRow),
  );
  table(
    ['STREAM', 'TOTAL', 'EVENTS', 'MAY BE UNBILLED', 'FIELD'],
    found.total_gaps?.flatMap(
      ({ stream, gaps }) =>
        gaps?.map((gap) => [stream, gap.total, gap.events, gap.reason, gap.field]) ?? [
          [stream, 'all', '?', 'not counted by 0.2.0'],
        ],
    ),
  );
  const findings = flowFindings(found);
  const lines = findings.slice(0, rowsMax).map(({ what }) => what);
  if (lines.length > 0) ['', ...lines].forEach(say);
  if (findings.length > rowsMax) say(`... and ${findings.length - rowsMax} more (--rows)`);
  const warnings = findings.filter(({ level }) => level !== 'note').length;
  if (warnings > 0) say(`${counted(warnings, 'warning')}: run tidemark doctor`);
}
