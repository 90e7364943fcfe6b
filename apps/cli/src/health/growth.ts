import { readFile } from 'node:fs/promises';
import { tablesFolderOf } from '@tidemark/service-kit/store-defaults';
import { streamName } from '@tidemark/wire';
import type { Finding } from './findings.ts';

const NAMED_MAX = 5;
const RECIPE = 'if the database should stop growing, see "Keep a steady size" in docs/operating/retention.md';

/** Notes what still grows with every event in the tables under a retention rule. Services report unreadable files. */
export async function growthNotes(env: NodeJS.ProcessEnv): Promise<Finding[]> {
  const place = tablesFolderOf(env);
  if (!env.RELAY_RETENTION_FILE || place === null) return [];
  const tables = await findGrowth(env.RELAY_RETENTION_FILE, place.folder).catch(() => []);
  return [...Map.groupBy(tables, ({ growing }) => growing)].map(([growing, alike]) => {
    const streams = alike.slice(0, NAMED_MAX).map(({ stream }) => stream);
    const named = streams.join(', ') + (alike.length > NAMED_MAX ? ' and others' : '');
    const what = `retention limits the ops of ${named}, but these still grow: ${growing}`;
    return { level: 'note', area: 'tables', what, cure: RECIPE };
  });
}

async function findGrowth(file: string, folder: string): Promise<{ stream: string; growing: string }[]> {
  const { parseRules, ruleFor } = await import('@tidemark/lifetime');
  const { LENIENT_RULES, parseTenant, settingsFolder } = await import('@tidemark/tables/files');
  const rules = parseRules(await readFile(file), true);
  const found = [];
  for (const [tenant, files] of await settingsFolder(folder).read()) {
    const parsed = parseTenant(tenant, files, LENIENT_RULES);
    if (parsed.kind !== 'good') continue;
    for (const { name, fold, retentionMs } of parsed.settings.tables.values()) {
      const stream = streamName(tenant, name);
      const rule = ruleFor(rules, stream);
      if (rule === undefined || Math.min(rule.ageMs, rule.ops, rule.bytes) === Infinity) continue;
      const growing = [];
      if (fold.documents !== false) growing.push('documents');
      if (rule.idsMs === Infinity) growing.push('op ids (no "ids" in the rule)');
      if (retentionMs === 0) growing.push('record ids (no "retention" in the table)');
      if (growing.length > 0) found.push({ stream, growing: growing.join(', ') });
    }
  }
  return found;
}
