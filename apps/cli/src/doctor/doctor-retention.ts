import type { LostFiles, RetentionCheck } from '@tidemark/wire/responses';
import type { Api } from '../kit/api.ts';
import { error, type Finding, ok, skipped } from '../health/findings.ts';
import type { Progress } from '../kit/terminal.ts';

/**
 * Checks the retention of the relay that responds. It finds nothing for a log that has neither an archive nor
 * retention. With `stopsEarly` it looks for segments for only a few seconds.
 */
export async function checkRetention(relay: Api, report: Progress, stopsEarly = false): Promise<Finding[]> {
  const answer = await relay.send('GET', '/v1/log/retention');
  if (answer.status === 401 || answer.status === 403)
    return [skipped('stores', 'relay does not show you its archive', 'use a token with the right observe')];
  if (answer.status === 404)
    return [skipped('stores', 'relay does not report on its archive', 'run tidemark log verify')];
  if (answer.status !== 200)
    return [error('stores', `relay: ${relay.refusal(answer).message}`, 'the log of relay has the reason')];
  const { archive, rules, problems } = relay.jsonOf<RetentionCheck>(answer);
  if (problems.length > 0) return problems.map((problem) => error('stores', `relay: ${problem}`, CURES));
  return [
    ...(archive ? await checkSegments(relay, report, stopsEarly) : []),
    ...(archive || rules ? [ok('stores', rules ? 'relay reports no failure of retention' : 'retention is off')] : []),
  ];
}

async function checkSegments(relay: Api, report: Progress, stopsEarly = false): Promise<Finding[]> {
  const findings: Finding[] = [];
  let after: string | null = null;
  do {
    report('looking for the segments in the archive');
    const answer = await relay.send(
      'GET',
      `/v1/log/lost${after === null ? '' : `?after=${encodeURIComponent(after)}`}`,
    );
    if (answer.status !== 200) {
      const what = `the segments in the archive were not checked: ${relay.refusal(answer).message}`;
      return [...findings, skipped('stores', what, 'run tidemark log verify')];
    }
    const step: LostFiles = relay.jsonOf<LostFiles>(answer);
    findings.push(...step.problems.map((problem) => error('stores', `relay: ${problem}`, CURES)));
    after = step.next;
  } while (after !== null && !stopsEarly);
  if (findings.length > 0 || after !== null) return findings;
  return [ok('stores', 'relay owns its archive, and no reader lacks a file there; tidemark log verify reads them')];
}

const CURES = 'do as it says; docs/operating/retention.md lists the cures under "The archive"';
