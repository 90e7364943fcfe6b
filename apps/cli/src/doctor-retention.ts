import type { Api } from './api.ts';
import { error, type Finding, ok, skipped } from './findings.ts';

interface RetentionCheck {
  readonly archive: boolean;
  readonly rules: boolean;
  readonly problems: readonly string[];
}

/** Of the relay that answers. Nothing for a log that has neither an archive nor retention. */
export async function checkRetention(relay: Api): Promise<Finding[]> {
  const answer = await relay.send('GET', '/v1/log/retention');
  if (answer.status === 401 || answer.status === 403)
    return [skipped('stores', 'relay does not show you its archive', 'use a token with the right observe')];
  if (answer.status === 404)
    return [skipped('stores', 'relay does not report on its archive', 'upgrade it, or run tidemark log verify')];
  if (answer.status !== 200)
    return [error('stores', `relay: ${relay.refusal(answer).message}`, 'the log of relay has the reason')];
  const { archive, rules, problems } = relay.jsonOf<RetentionCheck>(answer);
  if (problems.length > 0) return problems.map((problem) => error('stores', `relay: ${problem}`, CURES));
  return [
    ...(archive ? [ok('stores', 'relay owns its archive; only tidemark log verify reads the segments')] : []),
    ...(archive || rules ? [ok('stores', rules ? 'relay reports no failure of retention' : 'retention is off')] : []),
  ];
}

const CURES = 'do as it says; docs/operating/lifetime.md lists the cures under "The archive"';
