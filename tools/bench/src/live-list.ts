// The CPU time that a client spends on edits of a live list, in this build and in the last release. The services run
// in other processes, and do not count. The fold-worker's documents check the results. A subscriber keeps each
// snapshot, and the last one is read, as under React or Vue. In one case it reads the documents of every snapshot.
//   node tools/bench/src/live-list.ts [--quick]
import { strict as assert } from 'node:assert';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import * as thisClient from '@tidemark/libs-client/plain';
import { buildServices, Deployment, root } from '@tidemark/tools-e2e/deployment';
import { buildRelease } from '@tidemark/tools-e2e/release';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { median } from './measure/median.ts';
import { figure, machineLine, printMarkdown } from './measure/report.ts';

type Client = Pick<typeof thisClient, 'liveList'>;
type Edit = readonly [id: string, note: string];

const DOCUMENTS = process.argv.includes('--quick') ? 500 : 5000;
const LOOP = 500;
const ROUNDS = 5;
const SINGLE_EDITS = 8;

/** A list, with the notes that it must end up with. */
class Trial {
  readonly state: Record<string, string> = {};
  readonly notes = new Map<string, string>();
  readonly list: thisClient.LiveList;
  readsEach = false;
  seen: thisClient.ListSnapshot;
  seenDocuments = 0;

  constructor(client: Client, stream: string) {
    const urls = { relayUrl: site.urls.relay, foldUrl: site.urls.fold };
    this.list = client.liveList({ ...urls, stream, kind: 'item', state: this.state });
    this.seen = this.list.getSnapshot();
    this.list.subscribe((snapshot) => {
      this.seen = snapshot;
      if (this.readsEach) this.seenDocuments = snapshot.documents.size;
    });
  }

  /** Resolves when the documents have loaded, and contain every edit. */
  async settle(): Promise<void> {
    const hasOps = (): boolean => Object.keys(this.state).some((key) => /\.(op|pushed):/.test(key));
    // A folded op leaves the state without a new snapshot.
    while (!this.list.getSnapshot().isLoaded || hasOps()) await new Promise((wake) => setTimeout(wake, 20));
  }

  /** Returns the milliseconds of CPU until the edits are shown, and until they are folded. */
  async edit(edits: readonly Edit[]): Promise<[shown: number, folded: number]> {
    const before = process.cpuUsage();
    for (const [id, note] of edits) this.list.set(id, 'note', note);
    await Promise.resolve();
    this.seenDocuments = this.seen.documents.size;
    const shown = cpuMsSince(before);
    await this.settle();
    const folded = cpuMsSince(before);
    for (const [id, note] of edits) this.notes.set(id, note);
    return [shown, folded];
  }
}

function cpuMsSince(before: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

async function fill(stream: string, count: number): Promise<void> {
  const writer = thisClient.writer({ stream });
  for (let nth = 0; nth < count; nth++) {
    const fields = { note: `Größe ${nth}`, user: `user-${nth % 97}`, price: nth / 100, time: '2026-03-01T12:00:00Z' };
    for (const [field, value] of Object.entries(fields)) writer.set('item', `item-${nth}`, field, value);
  }
  const { highestSeq, error } = await writer.push(thisClient.connectRelay({ url: site.urls.relay }));
  assert.equal(error, null);
  if (count > 0) await site.get('fold-worker', `/v1/streams/${stream}/watermark?min_seq=${highestSeq}&wait=55`);
}

async function fetchDocuments(stream: string): Promise<Map<string, Record<string, unknown>>> {
  const fold = thisClient.connectFold({ url: site.urls.fold });
  const all = new Map<string, Record<string, unknown>>();
  let after: string | null = null;
  do {
    const page = await fold.documents(stream, 'item', { after, limit: 1000 });
    for (const { id, fields } of page.documents) all.set(id, fields);
    after = page.next as string | null;
  } while (after !== null);
  return all;
}

/** Returns the medians of a single edit and of two kinds of loop, each until it is shown and until it is folded. */
async function measure(client: Client, stream: string, count: number): Promise<number[]> {
  await fill(stream, count);
  const trial = new Trial(client, stream);
  await trial.settle();
  const singles: number[][] = [];
  const loops: number[][] = [];
  const readLoops: number[][] = [];
  const loop = (note: string) => trial.edit(Array.from({ length: LOOP }, (_, nth) => [`item-${nth}`, note]));
  for (let round = 0; round < ROUNDS; round++) {
    trial.readsEach = true;
    for (let nth = 0; nth < SINGLE_EDITS; nth++) singles.push(await trial.edit([[`item-${nth}`, `Edit ${round}`]]));
    readLoops.push(await loop(`Read ${round}`));
    trial.readsEach = false;
    loops.push(await loop(`Round ${round}`));
  }
  trial.list.close();
  const documents = await fetchDocuments(stream);
  assert.deepEqual(trial.list.getSnapshot().documents, documents);
  assert.equal(trial.seenDocuments, Math.max(count, LOOP));
  for (const [id, note] of trial.notes) assert.equal(documents.get(id)?.['note'], note);
  return [singles, loops, readLoops].flatMap((runs) => [0, 1].map((at) => median(runs.map((run) => run[at]!))));
}

console.log(machineLine());
const released = path.join(await buildRelease(LAST_RELEASE), 'client/plain.js');
const releasedClient = (await import(pathToFileURL(released).href)) as Client;
await buildServices();
const site = new Deployment(null, root);
try {
  site.set({ TIDEMARK_DATA: site.path('data') });
  await site.start(['relay', 'fold-worker']);
  for (const count of [DOCUMENTS, 0]) {
    const before = await measure(releasedClient, `released-${count}`, count);
    const now = await measure(thisClient, `current-${count}`, count);
    const names = ['An edit', `A loop of ${LOOP}`, 'The same, each read'].flatMap((name) => [
      `${name}, shown`,
      `${name}, folded`,
    ]);
    printMarkdown(
      [`ms of CPU, from ${count} documents`, `Release ${LAST_RELEASE}`, 'This build', 'Ratio'],
      names.map((name, at) => [name, ...[before[at]!, now[at]!, now[at]! / before[at]!].map(figure)]),
    );
  }
} finally {
  await site.remove();
}
