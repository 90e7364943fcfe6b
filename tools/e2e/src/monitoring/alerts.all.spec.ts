import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { run } from '@tidemark/tools-services';
import { promtoolTests } from '@tidemark/tools-services/testing';
import { RUNBOOKS, dashboardTexts, ruleTexts } from '../testing/monitored-services.ts';
import { root } from '../testing/root.ts';

const promtoolTest = promtoolTests();
const textOf = (name: string) => readFileSync(path.join(root, name), 'utf8');
const found = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, name = '']) => name);

test('every alert has a severity and a runbook, and every runbook an alert', () => {
  const rules = ruleTexts().join('');
  const alerts = found(rules, /- alert: (\w+)/g);
  expect(found(textOf(RUNBOOKS), /^## (Tidemark\w+)$/gm).sort()).toEqual([...alerts].sort());
  expect(found(rules, /runbook_url: (.*)/g)).toEqual(alerts.map((alert) => `${RUNBOOKS}#${alert.toLowerCase()}`));
  expect(found(rules, /severity: (critical|warning|info)$/gm)).toHaveLength(alerts.length);
});

test('every alert says what has happened, and has the commands that its runbook begins with', () => {
  const rules = ruleTexts().join('').split('- alert: ').slice(1);
  expect(rules.filter((rule) => !/^ +description: /m.test(rule) || !/^ +commands: /m.test(rule))).toEqual([]);
});

test('rules and dashboards use metrics that the services have', () => {
  const documented = new Set(found(textOf('docs/operating/metrics.md'), /^\| *`(tidemark_\w+)`/gm));
  const used = found(
    [...ruleTexts(), ...dashboardTexts()].join(''),
    /\b(tidemark_\w+?)(?:_(?:bucket|sum|count))?(?=[{[) ])/g,
  );
  const labels = ['tidemark_service'];
  expect(used.length).toBeGreaterThan(50);
  expect(used.filter((name) => !documented.has(name) && !labels.includes(name))).toEqual([]);
});

test('the commands for Kubernetes name services and labels of the chart', () => {
  const [commands = ''] = found(textOf(RUNBOOKS), /^```sh kubernetes\n(.*?)^```/gms);
  const installed = textOf('docker/kubernetes/kustomize/base/tidemark.yaml');
  const names = found(commands, /service\/(tidemark-\S+ \d+)/g);
  expect(names).toHaveLength(3);
  for (const name of names) {
    const [service, port] = name.split(' ');
    expect(installed).toMatch(
      new RegExp(`kind: Service\\n(?:(?!---)[^])*name: ${service}\\n(?:(?!---)[^])*port: ${port}`),
    );
  }
  for (const label of found(commands, /--selector (\S+)/g)) expect(installed).toContain(label.replace('=', ': '));
});

const requests = (method: string, route: string, status: number): string =>
  `tidemark_http_request_seconds_count{method="${method}",route="${route}",status="${status}"}`;
const SENDERS = '/v1/in/:tenant/:table';

/** One sample a minute. `quiet` and `firing`: minutes. */
const TIMES: readonly { alert: string; series: Record<string, string>; quiet: number; firing: number }[] = [
  { alert: 'TidemarkDown', series: { 'up{job="tidemark"}': '1 0 1 0x9' }, quiet: 4, firing: 5 },
  {
    alert: 'TidemarkGone',
    series: {
      'process_start_time_seconds{tidemark_service="relay",pod="replaced"}': '1 stale',
      'process_start_time_seconds{tidemark_service="relay",pod="last"}': '_ 2x8 stale',
    },
    quiet: 12,
    firing: 13,
  },
  {
    alert: 'TidemarkRestarting',
    series: { 'process_start_time_seconds{tidemark_service="relay"}': '1 1 2 2 3 3 4x9' },
    quiet: 5,
    firing: 6,
  },
  {
    alert: 'TidemarkUnavailable',
    series: {
      'tidemark_http_request_seconds_count{tidemark_service="relay",route="/a",status="200"}': '0+96x40',
      'tidemark_http_request_seconds_count{tidemark_service="relay",route="/a",status="503"}': '0+4x20 80+10x20',
    },
    quiet: 20,
    firing: 28,
  },
  {
    alert: 'TidemarkQueueWaiting',
    series: { 'tidemark_queue_oldest_seconds{tenant="0"}': '0+60x20' },
    quiet: 7,
    firing: 8,
  },
  { alert: 'TidemarkFoldLagging', series: { tidemark_fold_oldest_seconds: '0+60x20' }, quiet: 7, firing: 8 },
  {
    alert: 'TidemarkOpsParked',
    series: { 'tidemark_fold_ops_total{outcome="parked"}': '0 0 0 1x99' },
    quiet: 2,
    firing: 60,
  },
  ...Object.entries({
    TidemarkOpsParked: 'tidemark_fold_ops_total{outcome="parked"}',
    TidemarkViewIncomplete: 'tidemark_fold_seqs_total{end="truncated"}',
  }).map(([alert, counter]) => ({
    alert,
    // Counted before the first scrape.
    series: { [counter]: '_x8 1x99', process_start_time_seconds: '_x8 470x99' },
    quiet: 69,
    firing: 8,
  })),
  ...[
    ['1x9', '0x9'],
    ['0x9', '1x9'],
  ].map(([failed, mismatches]) => ({
    alert: 'TidemarkDocumentsRefused',
    series: { tidemark_fold_failed_projections: failed!, tidemark_fold_mismatches: mismatches! },
    quiet: 1,
    firing: 3,
  })),
  {
    alert: 'TidemarkErrors',
    series: { 'tidemark_http_request_seconds_count{status="500"}': '_x8 3x20', up: '1x30' },
    quiet: 14,
    firing: 10,
  },
  ...['2', '2.0'].map((le) => ({
    alert: 'TidemarkSlow',
    series: {
      'tidemark_http_request_seconds_count{method="POST"}': '0+60x20',
      [`tidemark_http_request_seconds_bucket{method="POST",le="${le}"}`]: '0x20',
    },
    quiet: 5,
    firing: 7,
  })),
  // The first reject of a table, and a later one.
  { alert: 'TidemarkRejectsKept', series: { tidemark_ingest_rejects_kept_total: '_x8 1x99' }, quiet: 69, firing: 8 },
  { alert: 'TidemarkRejectsKept', series: { tidemark_ingest_rejects_kept_total: '1x99 2x9' }, quiet: 99, firing: 100 },
  { alert: 'TidemarkRetentionFailing', series: { tidemark_retention_problems: '1x20' }, quiet: 14, firing: 15 },
  {
    alert: 'TidemarkRetentionHeld',
    series: { 'tidemark_retention_held_seconds{by="fold"}': '21000+60x20' },
    quiet: 10,
    firing: 11,
  },
  { alert: 'TidemarkConsumerStalled', series: { tidemark_consumer_stalled_seconds: '1+60x20' }, quiet: 14, firing: 15 },
  // The marker of an import alerts once its table has totals, also in a partition.
  ...['0.t', '0.t~1of2'].map((stream) => ({
    alert: 'TidemarkConsumerStalled',
    series: {
      [`tidemark_consumer_stalled_seconds{stream="${stream}",consumer="restated-rows"}`]: '9000+60x50',
      [`tidemark_consumer_lag_ops{stream="${stream}",consumer="restated-rows"}`]: '5x50',
      'tidemark_fold_totals{stream="0.other"}': '1x50',
      'tidemark_fold_totals{stream="0.t"}': '_x30 1x20',
    },
    quiet: 29,
    firing: 36,
  })),
  // An op that arrives after a quiet day, and is handled at once, does not alert.
  {
    alert: 'TidemarkConsumerStalled',
    series: { tidemark_consumer_stalled_seconds: '86400 0x8 86400x9' },
    quiet: 5,
    firing: 15,
  },
  // A consumer that moves, but falls behind.
  {
    alert: 'TidemarkConsumerStalled',
    series: { tidemark_consumer_cursor: '0+30x20', tidemark_consumer_lag_ops: '2000-30x20' },
    quiet: 14,
    firing: 15,
  },
  // After a replay, the old head does not count.
  {
    alert: 'TidemarkConsumerStalled',
    series: { tidemark_consumer_cursor: '5000x19 0+30x20', tidemark_consumer_lag_ops: '0x19 5000-30x20' },
    quiet: 34,
    firing: 36,
  },
  // One that keeps up for an hour, although its lag is never 0, and then gets a large backlog.
  {
    alert: 'TidemarkConsumerStalled',
    series: { tidemark_consumer_cursor: '0+1000x80', tidemark_consumer_lag_ops: '2000x59 50000x20' },
    quiet: 74,
    firing: 75,
  },
  { alert: 'TidemarkServiceWarning', series: { tidemark_warnings: '0 1x9' }, quiet: 5, firing: 6 },
  {
    alert: 'TidemarkSignaturesRefused',
    series: { tidemark_ingest_tables_refusing_signatures: '0 1x9' },
    quiet: 2,
    firing: 3,
  },
  // Refusals from minute 1 to 20 alert after 15 minutes, and no longer once they have ended.
  ...['401', '403'].flatMap((status) =>
    [15, 22].map((quiet) => ({
      alert: 'TidemarkProducerRefused',
      series: { [`tidemark_auth_refused_total{tidemark_service="ingest",status="${status}"}`]: '0+50x20 1000x9' },
      quiet,
      firing: 16,
    })),
  ),
  // Until minute 20 ingest refuses one request, or one every five minutes, and the other services refuse many.
  ...['0 1x18 2+50x20', '0 1x4 2x4 3x4 4x3 5+50x20'].map((refusals) => ({
    alert: 'TidemarkProducerRefused',
    series: {
      'tidemark_auth_refused_total{tidemark_service="ingest"}': refusals,
      'tidemark_auth_refused_total{tidemark_service="relay"}': '0+50x40',
      'tidemark_auth_refused_total{tidemark_service="fold-worker"}': '0+50x40',
    },
    quiet: 16,
    firing: 35,
  })),
  // The first refusal alerts at once, and for an hour.
  ...[400, 413, 415].map((status) => ({
    alert: 'TidemarkBatchesRefused',
    series: { [requests('POST', SENDERS, status)]: '_x8 1x99' },
    quiet: 69,
    firing: 8,
  })),
  // A later refusal alerts too. Handshakes, other statuses and `/v1/ingest` do not.
  {
    alert: 'TidemarkBatchesRefused',
    series: {
      [requests('POST', `${SENDERS}/v1/batch`, 400)]: '1x99 2x9',
      [requests('OPTIONS', SENDERS, 400)]: '0+1x109',
      [requests('POST', SENDERS, 401)]: '0+1x109',
      [requests('POST', '/v1/ingest', 400)]: '0+1x109',
    },
    quiet: 99,
    firing: 100,
  },
  // The count is the same before and after a restart.
  {
    alert: 'TidemarkBatchesRefused',
    series: { [requests('POST', SENDERS, 400)]: '1x109', process_start_time_seconds: '0x99 5990x9' },
    quiet: 99,
    firing: 100,
  },
  {
    alert: 'TidemarkSettingsRefused',
    series: { 'tidemark_ingest_settings_loads_total{result="unreadable"}': '1+12x5 61x20' },
    quiet: 15,
    firing: 4,
  },
  {
    alert: 'TidemarkTablesDiffer',
    series: {
      'tidemark_tables_checksum{tidemark_service="ingest"}': '7x19 8x20',
      'tidemark_tables_checksum{tidemark_service="fold-worker"}': '7x40',
    },
    quiet: 29,
    firing: 30,
  },
  {
    alert: 'TidemarkFoldIdle',
    series: { tidemark_intake_appended_total: '0+1x50', tidemark_fold_ops_total: '0+1x20 20x30' },
    quiet: 35,
    firing: 41,
  },
  {
    alert: 'TidemarkOpsNotFolded',
    series: { 'tidemark_fold_ops_total{outcome="not_folded"}': '0 0 1x9' },
    quiet: 1,
    firing: 2,
  },
  ...['tidemark_fold_total_gaps_total', 'tidemark_ingest_records_total{event="different"}'].map((counter) => ({
    alert: 'TidemarkEventsNotCounted',
    series: { [counter]: '_x8 1x99' },
    quiet: 69,
    firing: 8,
  })),
  {
    alert: 'TidemarkConsumerMisnamed',
    series: {
      'tidemark_consumer_cursor{stream="t"}': '0x20',
      'tidemark_consumer_lag_ops{stream="t"}': '0x20',
      'tidemark_ingest_records_total{event="stored",table="t"}': '_x8 1x20',
    },
    quiet: 12,
    firing: 13,
  },
  // At minute 8 the projection is renamed, or the first fold-worker reports.
  ...[
    { 'tidemark_fold_emits{table="old_emitted"}': '1x7 stale', tidemark_fold_chores: '0x20' },
    { tidemark_fold_chores: '_x8 0x12' },
  ].map((ofWorker) => ({
    alert: 'TidemarkConsumerMisnamed',
    series: {
      'tidemark_consumers_of_emitted{table="old_emitted"}': '1x20',
      'tidemark_fold_emits{table="new_emitted"}': '_x8 1x12',
      ...ofWorker,
    },
    quiet: 12,
    firing: 13,
  })),
  {
    alert: 'TidemarkConsumerWithoutOps',
    series: { 'tidemark_consumer_cursor{stream="t"}': '0x20', 'tidemark_consumer_lag_ops{stream="t"}': '0x15 1x5' },
    quiet: 16,
    firing: 15,
  },
  { alert: 'TidemarkWebhookParked', series: { tidemark_consumer_parked_batches: '0 0 1x19' }, quiet: 16, firing: 17 },
  { alert: 'TidemarkRetentionBehind', series: { tidemark_retention_run_seconds: '7200+60x20' }, quiet: 15, firing: 16 },
  {
    alert: 'TidemarkFeedBehind',
    series: { tidemark_feed_record_age_seconds: '39600x20 46800x9' },
    quiet: 20,
    firing: 21,
  },
  // A job fails at minute 5, with or without an earlier success. The next one succeeds at minute 10.
  ...['_x10 600x9', '60x9 600x9'].flatMap((successes) =>
    [4, 10].map((quiet) => ({
      alert: 'TidemarkExportFailed',
      series: {
        'kube_cronjob_created{cronjob="tidemark-export-a-1"}': '0x20',
        'kube_cronjob_status_last_successful_time{cronjob="tidemark-export-a-1"}': successes,
        'kube_job_status_start_time{job_name="tidemark-export-a-1-29"}': '_ 60x19',
        'kube_job_failed{job_name="tidemark-export-a-1-29",condition="true"}': '_x5 1x15',
      },
      quiet,
      firing: 5,
    })),
  ),
  {
    alert: 'TidemarkExportMissing',
    series: {
      'kube_cronjob_next_schedule_time{cronjob="tidemark-export-a"}': '60x50',
      'kube_cronjob_status_active{cronjob="tidemark-export-a"}': '1x29 0x20',
      'kube_cronjob_next_schedule_time{cronjob="tidemark-export-monthly"}': '2592000x50',
      'kube_cronjob_next_schedule_time{cronjob="foreign"}': '60x50',
    },
    quiet: 44,
    firing: 45,
  },
];

promtoolTest('the rules are valid, and alert after the times that the runbooks tell', async ({ file }) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-alerts-'));
  const rule_files = ruleTexts().map((text, n) => {
    writeFileSync(path.join(folder, `${n}.yaml`), text);
    return `${n}.yaml`;
  });
  const tests = TIMES.map(({ alert, series, quiet, firing }) => ({
    interval: '1m',
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
    promql_expr_test: [
      { eval_time: `${quiet}m`, exp_samples: [] },
      { eval_time: `${firing}m`, exp_samples: [{ labels: '{}', value: 1 }] },
    ].map((one) => ({ ...one, expr: `count(ALERTS{alertname="${alert}", alertstate="firing"})` })),
  }));
  writeFileSync(path.join(folder, 'times.yaml'), JSON.stringify({ rule_files, evaluation_interval: '1m', tests }));
  try {
    await run(file, ['check', 'rules', '--lint-fatal', ...rule_files], { cwd: folder });
    await run(file, ['test', 'rules', 'times.yaml'], { cwd: folder });
  } finally {
    rmSync(folder, { recursive: true });
  }
});
