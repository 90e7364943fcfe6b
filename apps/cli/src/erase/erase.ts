import { counted } from '@tidemark/kernel/counted';
import { rejectsTable } from '@tidemark/tables';
import { parseStreamName, streamName } from '@tidemark/wire';
import type { Call, Command } from '../kit/command.ts';
import { targetOf, targetOptions, TENANT_OPTION } from '../context/contexts.ts';
import {
  drainQueue,
  eraseView,
  hasOwnRecords,
  type Holders,
  type Holdings,
  fetchEmitted,
  fetchStreamContents,
  type ErasurePart,
  partsOf,
  partsOfEmitted,
} from './erase-parts.ts';
import { effectsOnReceivers } from './receivers.ts';
import {
  adding,
  complain,
  confirmByTyping,
  EXIT,
  Problem,
  type Progress,
  say,
  sayJson,
  usage,
  withProgress,
} from '../kit/terminal.ts';

export const erase: Command = {
  summary: 'empty a table or stream permanently: its events, ids, documents and totals',
  args: 'STREAM|TABLE',
  options: {
    'table NAME': 'instead of the argument: a table',
    'stream ID': 'instead of the argument: a stream',
    yes: 'skip confirmation; required without a terminal',
    'no-ingest': 'for deployments without ingest: skip queues and dead letters',
    'no-fold': 'for deployments without fold-worker: skip documents',
    'documents-only': 'finish an earlier erasure in documents and totals; later events stay',
    ...TENANT_OPTION,
    ...targetOptions('relay', 'fold'),
  },
  notes: [
    'Examples:',
    '  tidemark erase rides            the table rides and its rejects, after a confirmation',
    '  tidemark erase acme.rides --yes',
    '',
    'What the projections of a table have emitted is erased too.',
    'Stop the senders first: later events stay, as does the table file.',
    'If interrupted, rerun it.',
  ],
  run,
};

async function run(call: Call): Promise<void> {
  const target = targetOf(call);
  const holders: Holders = {
    relay: target.api('relay'),
    fold: call.flags.has('no-fold') ? null : target.api('fold'),
    hasIngest: !call.flags.has('no-ingest'),
  };
  const candidates = candidatesOf(call, target.tenant);
  const found = await withProgress((report) => find(holders, candidates, report)).catch(adding('nothing was erased'));
  if (call.flags.has('documents-only')) return eraseDocuments(call, holders, found);
  await confirm(call, holders, found).catch(adding('nothing was erased'));
  const oldBytes = await withProgress((report) => eraseAll(call, holders, found, report));
  if (oldBytes.length > 0)
    throw new Problem([...oldBytes, 'run the command again when that has ended, before any sender starts']);
}

/** Asks as `erase` does, and returns the function that erases the table. A table that was never used needs neither. */
export async function prepareErasure(
  call: Call,
  holders: Holders,
  stream: string,
): Promise<(report: Progress) => Promise<void>> {
  const found = await fetchFound(holders, stream);
  if (!found.some(({ isKnown }) => isKnown)) return async () => {};
  for (const emitted of found.filter(({ isEmitted }) => isEmitted))
    complain(`note: the imported events emit again, so ${emitted.stream} and its webhooks get their records once more`);
  await confirm(call, holders, found);
  return async (report) => {
    const oldBytes = await eraseAll(call, holders, found, report);
    for (const line of oldBytes) complain(`note: ${line}`);
  };
}

async function eraseDocuments({ json }: Call, { fold }: Holders, [named, ...others]: Found): Promise<void> {
  if (fold === null) throw usage('give either --documents-only or --no-fold');
  const onOldBytes = (reason: string): never => {
    throw new Problem(`erased, but a file still has the old bytes: ${reason}; run the command again`);
  };
  for (const { stream } of [named, ...others.filter(({ floor }) => floor > 0n)]) {
    await withProgress((report) => eraseView(fold, stream, 'last', report, onOldBytes));
    if (json) sayJson({ stream, erased: 'documents, totals and parked ops' });
    else say(`${stream}: its documents and totals have nothing of erased ops`);
  }
}

/** The streams that the name may mean. */
function candidatesOf({ args, values: { table, stream } }: Call, tenant: string): string[] {
  const [name, ...more] = [...args, table, stream].filter((given) => given !== undefined);
  if (!name || more.length > 0) throw usage('give one stream or table, such as: tidemark erase rides');
  if (table !== undefined) return [streamName(tenant, name)];
  return stream !== undefined || parseStreamName(name) !== null ? [name] : [streamName(tenant, name), name];
}

/** The stream that is meant, and then those of its rejects and of its emitted records. */
type Found = readonly [Holdings, ...Holdings[]];

async function find(holders: Holders, candidates: readonly string[], report: Progress): Promise<Found> {
  const known: Found[] = [];
  let denied: Problem | undefined;
  for (const stream of candidates) {
    try {
      await drainQueue(holders, stream, report);
      const found = await fetchFound(holders, stream);
      if (found.some(({ isKnown }) => isKnown)) known.push(found);
    } catch (error) {
      // A token may have rights on only one of the two meanings.
      if (!(error instanceof Problem) || error.exitCode !== EXIT.denied) throw error;
      denied ??= error;
    }
  }
  const [first, second] = known;
  if (first === undefined)
    throw denied ?? new Problem(`there is no stream ${candidates.join(' or ')}: check the name`, EXIT.notFound);
  if (second === undefined) return first;
  const name = second[0].stream;
  throw usage(`${name} is both a table and a stream: give --table ${name} or --stream ${name}`);
}

async function fetchFound(holders: Holders, stream: string): Promise<Found> {
  const contents = await fetchStreamContents(holders, stream);
  return [contents, ...(await rejectsOf(holders, stream)), ...(await fetchEmitted(holders, stream))];
}

async function rejectsOf(holders: Holders, stream: string): Promise<Holdings[]> {
  const topic = holders.hasIngest ? parseStreamName(stream) : null;
  if (topic === null) return [];
  const rejects = await fetchStreamContents(holders, streamName(topic.tenant, rejectsTable(topic.table)));
  if (!rejects.isKnown || !(await hasOwnRecords(holders, rejects))) return [rejects];
  complain(`${rejects.stream} stays, because it has records of its own and not the rejects of ${stream}`);
  return [];
}

async function confirm({ flags }: Call, holders: Holders, found: Found): Promise<void> {
  const streams = found.map(({ stream }) => stream);
  (await effectsOnReceivers(holders.relay, streams)).forEach(complain);
  if (flags.has('yes')) return;
  complain(`This erases permanently, at ${holders.relay.url}:`);
  for (const holdings of found) complain(`  ${holdings.stream}: ${describe(holders, holdings)}`);
  const { stream } = found[0];
  await confirmByTyping(stream);
  await withProgress((report) => drainQueue(holders, stream, report));
}

function describe(holders: Holders, { stream, ops, deadLetters, machines, kinds, isKnown }: Holdings): string {
  if (!isKnown) return 'nothing so far';
  const parts = [`up to ${counted(ops, 'op')}`];
  if (holders.hasIngest && parseStreamName(stream) !== null)
    parts.push('their ids', 'queued events', counted(deadLetters, 'dead letter'));
  if (holders.fold !== null) parts.push(`documents and totals (${kinds.join(', ') || 'none'})`, 'parked ops');
  return [...parts, `the presence of ${counted(machines, 'machine')}`].join(', ');
}

/** Names each part when it is gone. A failure names all that are left. Returns where erased bytes remain in files. */
async function eraseAll({ json }: Call, holders: Holders, found: Found, report: Progress): Promise<string[]> {
  const steps: { readonly stream: string; readonly part: ErasurePart }[] = [];
  const oldBytes = new Set<string>();
  const erasedEarlier = new Map<string, bigint>();
  const onOldBytes = (reason: string) => oldBytes.add(`erased, but a file still has the old bytes: ${reason}`);
  for (const { stream, isKnown, isEmitted } of found) {
    const parts = (isEmitted ? partsOfEmitted : partsOf)(holders, stream, onOldBytes, erasedEarlier);
    // The first rejects may have arrived during the confirmation.
    if (isKnown || (await fetchStreamContents(holders, stream).catch(adding('nothing was erased'))).isKnown)
      steps.push(...parts.map((part) => ({ stream, part })));
  }
  for (const [at, { stream, part }] of steps.entries()) {
    const left = steps.slice(at).map((step) => `not finished: ${step.part.name} of ${step.stream}`);
    const count = await part
      .erase(report)
      .catch(adding(...left, 'run the command again to finish, before any sender starts'));
    if (json) sayJson({ stream, erased: part.name, count });
    else say(`${stream}: erased ${part.name}${count === undefined ? '' : ` (${count})`}`);
  }
  if (holders.fold === null) complain('documents were not checked, because of --no-fold');
  if (!holders.hasIngest) complain('queued events and dead letters were not checked, because of --no-ingest');
  if (!json && parseStreamName(found[0].stream) !== null)
    complain('exported files keep their events until the next tidemark export');
  return [...oldBytes];
}
