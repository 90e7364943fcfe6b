// What consumers, webhooks and conditional pushes cost, each beside its yardstick, in turns. Every run checks what
// arrived.
//   node tools/bench/src/consumers.ts [read] [webhook] [single] [filter] [push] [idle] [hang] [--quick]
//
// A webhook is slower than a loop that only posts: it syncs each batch's bounds first, so that a retry is identical.
import { filteredEvents, singleEvents } from './consumers/events.ts';
import { hangingReceivers } from './consumers/hanging.ts';
import { idleConsumers } from './consumers/idle.ts';
import { type Finding, type Part, stopPostgres } from './consumers/site.ts';
import { conditionalPushes, consumerReads, webhookPosts } from './consumers/speeds.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';

const PARTS: Readonly<Record<string, Part>> = {
  read: consumerReads,
  webhook: webhookPosts,
  single: singleEvents,
  filter: filteredEvents,
  push: conditionalPushes,
  idle: idleConsumers,
  hang: hangingReceivers,
};

const asked = process.argv.slice(2).filter((arg) => arg !== '--quick');
const unknown = asked.find((name) => !Object.hasOwn(PARTS, name));
if (unknown !== undefined) throw new Error(`no part ${unknown}; there are: ${Object.keys(PARTS).join(', ')}`);

console.log(machineLine());
const findings: Finding[] = [];
try {
  for (const name of asked.length > 0 ? asked : Object.keys(PARTS)) {
    const found = await PARTS[name]!(process.argv.includes('--quick'));
    for (const { what, value } of found) console.log(`${what}: ${figure(value)}`);
    findings.push(...found);
  }
} finally {
  await stopPostgres();
}

printMarkdown(
  ['What', 'Figure', 'From'],
  findings.map((one) => [one.what, figure(one.value), one.from]),
);
printJson('consumers', new Map(findings.map(({ what, value }) => [what, value])), NaN);
