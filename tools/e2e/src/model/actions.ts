import { strict as assert } from 'node:assert';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { createUnpackedLog, useTinyPacks } from '@tidemark/op-store/sqlite/testing';
import { Webhook } from 'standardwebhooks';
import { duckDbEnv } from '../export/export-site.ts';
import { root } from '../testing/root.ts';
import { byId, check, checkDocuments, endsOf, existing, pull, routeOf, same } from './check.ts';
import { type Deployment, untilPasses } from '../testing/deployment.ts';
import { SERVICES } from '../testing/fixture.ts';
import { CALLS, sendStray } from './invoices.ts';
import * as rules from './model.ts';
import {
  type Entry,
  type Model,
  type Reader,
  STORES,
  STREAMS,
  type Source,
  type StreamName,
  entriesOf,
  has,
} from './model.ts';
import { SECRET } from '../testing/receiver.ts';
import { copyStores, createStore, settingsOf } from '../testing/stores.ts';

/** Picks one option by the numbers that were drawn for the step. */
export type Pick = <T>(options: readonly T[]) => T;

export interface Action {
  /** How often it is drawn. Default 1. */
  readonly weight?: number;
  /** Its result does not depend on whether earlier work has arrived, so it may begin before that. */
  readonly isConcurrent?: true;
  isPossible?(model: Model): boolean;
  run(model: Model, site: Deployment, pick: Pick): Promise<unknown>;
}

/** Features meet more often if most actions choose the same stream. */
const BUSY = ['0.sales', '0.sales', '0.sales', ...STREAMS] as const;

const usedStreams = (model: Model): Source[] => STREAMS.filter((name) => entriesOf(model, name).length > 0);
const hasEntries = (model: Model): boolean => usedStreams(model).length > 0;
/** Moves and restores take a log that never had an op for a mistake in the settings. */
const hasLog = (model: Model): boolean => hasEntries(model) || STREAMS.some((name) => model.streams[name].erasures > 0);

const sending = (stream: Source, weight: number): Action => ({
  weight,
  isConcurrent: true,
  run: (model, site, pick) => send(site, stream, rules.addEntries(model, stream, pick([2, 1, 5]))),
});

const repeating = (change: Partial<Entry>, query = ''): Action => ({
  isConcurrent: true,
  isPossible: hasEntries,
  run(model, site, pick) {
    const stream = pick(usedStreams(model));
    return send(site, stream, [{ ...pick(byId(entriesOf(model, stream))), ...change }], query);
  },
});

const adding = (kind: Reader['kind'], weight: number): Action => ({
  weight,
  async run(model, site, pick) {
    const stream = pick(BUSY);
    const from = has(model, stream, 'deleted') ? 'head' : pick(['head', 0, 'head'] as const);
    const hasOptions = kind === 'webhook';
    const options = { isSingle: pick([false, hasOptions]), customer: pick([false, hasOptions]) ? 'c1' : null };
    const reader = {
      ...options,
      name: `${kind}-${++model.serial}`,
      kind,
      stream,
      from,
      cursors: rules.cursorsAt(model, from),
    };
    model.readers.push(reader);
    if (kind === 'consumer') return createConsumer(site, reader);
    writeWebhooks(model, site);
    return untilPasses(() => site.get('relay', routeOf(reader)));
  },
});

/** A stream keeps one kind of rule. The newest op always stays, and a failing webhook keeps ops from being deleted. */
function cutting(then: 'archive' | 'delete', weight: number): Action {
  const [own, other] = then === 'archive' ? (['archived', 'deleted'] as const) : (['deleted', 'archived'] as const);
  const due = (model: Model) => (then === 'archive' ? BUSY : STREAMS).filter((name) => !has(model, name, other));
  return {
    weight,
    isPossible: (model) => due(model).length > 0 && (then === 'archive' || model.isReceiverUp),
    async run(model, site, pick) {
      const name = pick(due(model));
      await send(site, name, rules.addEntries(model, name, 2));
      await check(model, site);
      const floors = new Map<StreamName, number>();
      for (const stream of rules.streamsOf(name)) {
        const count = model.streams[stream].entries.length - 1;
        if (count > 0) floors.set(stream, await seqAfter(model, site, stream, count));
      }
      site.write('retention.json', { rules: [{ streams: [name], age: '1s', ['then' as string]: then }] });
      const consumers = model.readers.filter(({ kind, stream }) => kind === 'consumer' && stream === name);
      if (then === 'delete') for (const reader of consumers) await consume(model, site, reader);
      for (const [stream, seq] of floors) await untilCut(site, stream, seq);
      site.write('retention.json', { rules: [] });
      for (const [stream] of floors) model.streams[stream][own] = model.streams[stream].entries.length - 1;
    },
  };
}

/** It often deletes sales first, after which the removal needs a confirmation. */
function removing(kind: rules.Removable, command: readonly string[]): Action {
  return {
    async run(model, site, pick) {
      const canDelete = model.isReceiverUp && !has(model, '0.sales', 'archived') && !has(model, '0.sales', 'deleted');
      // The first option of a deletion is the table of the sales.
      if (pick([false, canDelete])) await cutting('delete', 1).run(model, site, (options) => options[0]!);
      const isConfirmed = pick([true, true, false]);
      const { kinds, discard } = rules.fileOf(model);
      if (!kinds.includes(kind) && !(isConfirmed && rules.shownOf(model).kinds.includes(kind))) return;
      await site.tidemark('table', ...command, ...(isConfirmed ? ['--yes'] : []));
      if (kinds.includes(kind))
        rules.revise(model, { kinds: kinds.filter((one) => one !== kind), discard: new Set(discard) });
      if (isConfirmed) rules.fileOf(model).discard.add(kind);
      rules.applyTableFile(model);
      // Otherwise the next change could replace this file before the worker has read it.
      await check(model, site);
    },
  };
}

export async function untilCut(site: Deployment, name: string, seq: number): Promise<void> {
  site.steps.push(`# wait until tidemark log readers shows the floor ${seq} for ${name}`);
  await untilPasses(async () => {
    const { streams } = await site.get<{ streams: { stream: string; floor: number }[] }>('relay', '/v1/log/readers');
    assert.ok(
      streams.some(({ stream, floor }) => stream === name && floor >= seq),
      `retention does not reach ${seq} in ${name}: ${JSON.stringify(streams)}`,
    );
  });
}

export const ACTIONS: Readonly<Record<string, Action>> = {
  post: {
    ...sending('0.sales', 4),
    async run(model, site, pick) {
      const entries = rules.addEntries(model, '0.sales', pick([2, 1, 5]));
      await sendStray(model, site, pick);
      await send(site, '0.sales', entries);
    },
  },
  'send a signed webhook': sending('0.hooks', 1),
  push: sending('notes', 1),
  repeat: repeating({}),
  // With details the sender is told, so the table keeps no reject. The billing actions cover those.
  'post other content': repeating({ amount: 1_000_000 }, '&details=1'),
  'change the total': {
    isConcurrent: true,
    async run(model, site, pick) {
      const kinds: rules.Removable[] = pick([false, false, true]) ? ['orders'] : ['sales', 'orders'];
      rules.revise(model, { minimum: model.fileRevision + 1, kinds });
      writeTable(model, site);
      rules.applyTableFile(model);
    },
  },
  'remove a total': removing('orders', ['total', 'sales', 'orders', '--remove']),
  'turn documents off': removing('sales', ['documents', 'sales', 'off']),
  void: {
    weight: 2,
    async run(model, site, pick) {
      const undoes = pick([false, rules.shownOf(model).voids.length > 0]);
      await (undoes ? undoVoid : voidSales)(model, site, pick);
      rules.applyTableFile(model);
      // Three sales in a row have every customer.
      await send(site, '0.sales', rules.addEntries(model, '0.sales', pick([3, 0])));
      await check(model, site);
    },
  },
  'add a consumer': adding('consumer', 1),
  'add a webhook': adding('webhook', 2),
  'move a cursor': {
    isPossible: ({ readers }) => readers.length > 0,
    async run(model, site, pick) {
      const reader = pick(model.readers);
      const streams = await existing(site, reader.stream);
      const stream = pick(streams);
      const { entries, deleted } = model.streams[stream];
      const cursor = (reader.cursors[stream] = pick([...entries.keys(), entries.length].slice(deleted)));
      if (streams.length > 1 && stream === reader.stream) {
        const to = has(model, stream, 'deleted') ? 'head' : pick([0, 'head'] as const);
        reader.cursors = rules.cursorsAt(model, to);
        await site.tidemark('consumers', 'move', stream, reader.name, String(to));
        return;
      }
      const hasTime = streams.length === 1 && stream !== 'notes' && cursor < entries.length;
      if (pick([false, hasTime]) && (await moveByTime(model, site, reader))) return;
      const seq = await seqAfter(model, site, stream, cursor);
      await site.tidemark('consumers', 'move', stream, reader.name, String(seq));
    },
  },
  'stop or start the receiver': {
    async run(model, site) {
      site.receiver.isUp = model.isReceiverUp = !model.isReceiverUp;
      site.steps.push(`# the receiver now responds with ${model.isReceiverUp ? 204 : 503}`);
      // A new URL ends the backoff.
      model.serial++;
      writeWebhooks(model, site);
    },
  },
  archive: cutting('archive', 2),
  delete: cutting('delete', 1),
  erase: {
    weight: 2,
    isPossible: hasEntries,
    async run(model, site, pick) {
      const stream = pick(usedStreams(model));
      const forgetsFold = pick([false, false, true]);
      await site.tidemark('erase', '--stream', stream, '--yes', ...(forgetsFold ? ['--no-fold'] : []));
      rules.erase(model, stream);
      if (!forgetsFold) return;
      await send(site, stream, rules.addEntries(model, stream, 2));
      await untilPasses(() => checkDocuments(model, site, stream));
    },
  },
  'back up': {
    weight: 2,
    isPossible: hasLog,
    async run(model, site) {
      site.putBack = await copyStores(site);
      rules.backUp(model);
    },
  },
  restore: { weight: 3, isPossible: ({ backup }) => backup !== null, run: restore },
  'move to another store': {
    isConcurrent: true,
    isPossible: (model) => hasLog(model) && model.stores.length < STORES.length,
    run: move,
  },
  rebuild: {
    isPossible: hasEntries,
    async run(model, site, pick) {
      const stream = pick(usedStreams(model));
      if (!has(model, stream, 'deleted')) return site.tidemark('fold', 'rebuild', stream);
      return assert.rejects(site.tidemark('fold', 'rebuild', stream), /cannot be rebuilt/);
    },
  },
  kill: {
    isConcurrent: true,
    async run(model, site, pick) {
      const [name, stream] = [pick(SERVICES), pick(STREAMS)];
      await send(site, stream, rules.addEntries(model, stream, 2));
      await Promise.all([
        send(site, stream, rules.addEntries(model, stream, 1)),
        site.kill(name).then(() => site.start([name])),
      ]);
    },
  },
  split: { weight: 2, isPossible: ({ isSplit }) => !isSplit, run: split },
  export: { weight: 3, run: exportSales },
  upgrade: {
    weight: 3,
    isConcurrent: true,
    isPossible: ({ isUpgraded }) => !isUpgraded,
    async run(model, site, pick) {
      await site.stop();
      [site.build, model.isUpgraded] = [root, true];
      if (pick([true, true, false])) await shrinkPacks(model, site);
      await site.start();
    },
  },
};

/** Without `hasPacks`, a SQLite log has the format in which 0.2.0 created it. */
export async function install(model: Model, site: Deployment, hasPacks: boolean): Promise<void> {
  const { folder, receiver, servers } = site;
  await receiver.listen();
  site.set({
    ...settingsOf(model.stores[0]!, servers),
    TIDEMARK_DATA: `${folder}/data`,
    TIDEMARK_TABLES_DIR: `${folder}/tables`,
    TIDEMARK_ARCHIVE: `file://${folder}/archive`,
    TIDEMARK_NATS_PREFIX: `m${Buffer.from(path.basename(folder).slice(-6)).toString('hex')}`,
    RELAY_RETENTION_FILE: `${folder}/retention.json`,
    RELAY_WEBHOOKS_FILE: `${folder}/webhooks.json`,
    RELAY_RETENTION_SECS: '1',
    INGEST_QUEUE_BYTES: '67108864',
    INGEST_DEDUPE_LEASE_SECS: '5',
    FOLD_SWEEP_SECS: '10',
    FOLD_LEASE_SECS: '3',
  });
  await createStore(site, model.stores[0]!);
  site.write('secrets/key', SECRET);
  site.write('tables/0/tables/hooks.json', { ordered: true, sender: { format: 'standard-webhooks', secret: 'key' } });
  site.write('tables/0/tables/calls.json', CALLS);
  site.write('retention.json', { rules: [] });
  writeTable(model, site);
  writeWebhooks(model, site);
  if (hasPacks) await shrinkPacks(model, site);
  else if (model.stores[0] === 'sqlite') {
    site.steps.push('# call createUnpackedLog for data/relay.sqlite');
    await createUnpackedLog(`${folder}/data/relay.sqlite`);
  }
  await site.start();
}

function writeTable(model: Model, site: Deployment): void {
  const { fileRevision: revision, isSplit } = model;
  const { minimum, kinds, discard, voids } = rules.fileOf(model);
  const revenue = { by: ['customer'], sum: ['amount'], where: { amount: { gte: minimum } } };
  const entries = voids.map(({ customer, arrivedTo }) => ({ where: { customer }, arrived_to: arrivedTo, reason: 'r' }));
  site.write('tables/0/tables/sales.json', {
    ...(isSplit ? { partitions: rules.PARTITIONS.length } : { ordered: true }),
    ...(!kinds.includes('sales') && { documents: false }),
    ...(discard.size > 0 && { discard: { revision, kinds: [...discard] } }),
    ...(entries.length > 0 && { void: entries }),
    revision,
    totals: { revenue, ...(kinds.includes('orders') && { orders: { by: [] } }) },
  });
}

function writeWebhooks({ readers, serial }: Model, site: Deployment): void {
  const webhooks = readers
    .filter(({ kind }) => kind === 'webhook')
    .map(({ name, stream, from, isSingle, customer }) => {
      const payload = stream === '0.hooks' ? '/body' : '';
      return {
        name,
        stream,
        from,
        ...(isSingle ? { payload } : { batch: 3 }),
        ...(customer !== null && { where: { [`${payload}/customer`]: customer } }),
        url: `${site.receiver.url}/${name}/${serial}`,
        secret_file: 'secrets/key',
      };
    });
  site.write('webhooks.json', { webhooks });
}

async function send(site: Deployment, stream: Source, entries: readonly Entry[], query = ''): Promise<void> {
  if (entries.length === 0) return;
  if (stream === '0.sales') return site.post('ingest', `/v1/ingest?table=sales${query}`, { body: entries });
  if (stream === 'notes') return site.post('relay', '/streams/notes/ops', { body: { ops: entries.map(opOf) } });
  for (const body of entries) {
    const [id, now] = [body.event_id, new Date()];
    const signature = new Webhook(SECRET).sign(id, now, JSON.stringify(body));
    const headers = {
      'webhook-id': id,
      'webhook-timestamp': `${Math.floor(+now / 1000)}`,
      'webhook-signature': signature,
    };
    await site.post('ingest', '/v1/in/0/hooks', { body, headers });
  }
}

function opOf(entry: Entry): object {
  const target = { domain: 'notes', target_kind: 'notes', target_id: entry.event_id, field: 'body', op_type: 'set' };
  const origin = {
    envelope_version: 1,
    op_id: entry.event_id,
    lamport: entry.amount,
    site: 1,
    author: '',
    wall_clock: '',
  };
  return { ...origin, ...target, value: JSON.stringify(entry) };
}

/** The cursor of a reader that has handled so many entries. */
async function seqAfter(model: Model, site: Deployment, stream: StreamName, count: number): Promise<number> {
  return (await pull(site, stream, (await endsOf(site, stream)).floor, count - model.streams[stream].deleted)).cursor;
}

/** Moves to the arrival of the reader's next entry. Returns false if removed ops may be as new, which is refused. */
async function moveByTime(model: Model, site: Deployment, reader: Reader): Promise<boolean> {
  const [{ deleted }, { floor }] = [model.streams[reader.stream], await endsOf(site, reader.stream)];
  const { times } = await pull(site, reader.stream, floor);
  const time = times[reader.cursors[reader.stream] - deleted]!;
  const first = times.findIndex((one) => Date.parse(one) >= Date.parse(time));
  const moved = site.tidemark('consumers', 'move', reader.stream, reader.name, time);
  if (first === 0 && floor > 0) return assert.rejects(moved, /nothing was moved/).then(() => false);
  reader.cursors[reader.stream] = deleted + first;
  return moved.then(() => true);
}

function createConsumer(site: Deployment, { stream, name, from }: Reader): Promise<string> {
  return site.tidemark('consumers', 'create', stream, name, '--from', String(from));
}

async function consume(model: Model, site: Deployment, reader: Reader): Promise<void> {
  for (const stream of await existing(site, reader.stream)) {
    const route = routeOf(reader, stream);
    const claim = await site.post<{ lease: string; cursor: number }>('relay', `${route}/claim`, {
      body: { worker: 'w' },
    });
    const { entries, cursor } = await pull(site, stream, claim.cursor);
    assert.deepEqual(entries, rules.unread(model, reader, stream));
    await site.post('relay', `${route}/commit`, { body: { lease: claim.lease, cursor, release: true } });
    reader.cursors[stream] += entries.length;
  }
}

/**
 * The command waits a minute, so most entries are written into the file directly. After a deletion the command must
 * refuse, and the entry is written all the same, as if the deletion had come between the command and the recount.
 */
async function voidSales(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const entries = rules.addEntries(model, '0.sales', pick([1, 2]));
  await send(site, '0.sales', entries);
  const endMs = Date.now() + 1;
  await until(() => Date.now() > endMs);
  const { customer } = pick(entries);
  const entry = { customer, revision: model.fileRevision + 1, arrivedTo: new Date(endMs).toISOString() };
  rules.revise(model, { voids: [...rules.fileOf(model).voids, entry] });
  const options = [`--where={"customer":"${customer}"}`, `--arrived-to=${entry.arrivedTo}`, '--reason=r', '--yes'];
  const run = () => site.tidemark('table', 'void', 'sales', ...options);
  if (has(model, '0.sales', 'deleted')) await assert.rejects(run(), /were deleted/);
  else if (pick([false, false, true])) return assert.match(await run(), /^the fold-workers have revision/m);
  writeTable(model, site);
}

async function undoVoid(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const { voids } = rules.fileOf(model);
  const at = voids.indexOf(pick(rules.shownOf(model).voids));
  const undone = site.tidemark('table', 'void', 'sales', `--undo=${at + 1}`, '--yes');
  if (has(model, '0.sales', 'deleted')) return assert.rejects(undone, /this entry is final/);
  await undone;
  rules.revise(model, { voids: voids.toSpliced(at, 1) });
}

/** Ingest is restarted, so that the model knows which event is the first of the partitions. */
async function split(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const hasBacklog = pick([false, true]);
  if (hasBacklog) await site.stop(['relay']);
  if (hasBacklog) await send(site, '0.sales', rules.addEntries(model, '0.sales', 2));
  await site.stop(['ingest']);
  model.isSplit = true;
  writeTable(model, site);
  await site.start(['ingest']);
  await send(site, '0.sales', rules.addEntries(model, '0.sales', pick([1, 5])));
  if (hasBacklog) await site.start(['relay']);
}

async function exportSales(model: Model, site: Deployment): Promise<void> {
  const [met, command] = [rules.exportSales(model), ['export', 'sales', 'lake']];
  // The relay has a new address after each start, so files of erased events need the flag too.
  const flags = met.has('lost') || met.has('erased') ? ['--rewind'] : [];
  if (met.has('deleted')) flags.push('--skip-missing');
  if (met.has('lost') || met.has('deleted'))
    await assert.rejects(site.tidemark(...command), new RegExp(flags.join('|')), `the export needs ${flags}`);
  await site.tidemark(...command, ...flags);
  if (site.env.XDG_CACHE_HOME === undefined) site.set(await duckDbEnv(site.folder));
  const query = "SELECT _record->>'event_id' AS id, customer, amount::INT AS amount FROM sales ORDER BY id";
  const printed = site.tidemark('sql', 'lake', query, '--csv');
  if (model.files.length === 0) return assert.rejects(printed, /export/, 'SQL on a folder without files');
  const expected = byId(model.files.flatMap(({ entries }) => entries));
  same(
    (await printed).trim().split(/\r?\n/).slice(1),
    expected.map(({ event_id, customer, amount }) => `${event_id},${customer},${amount}`),
    'the exported events',
  );
}

/** With packs of two ops, even these few events meet the edges of a pack. The services must be stopped. */
async function shrinkPacks({ stores }: Model, site: Deployment): Promise<void> {
  if (stores.at(-1) !== 'sqlite') return;
  site.steps.push('# call useTinyPacks for data/relay.sqlite');
  await useTinyPacks(`${site.folder}/data/relay.sqlite`);
}

async function restore(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const canRebuild = STREAMS.every((name) => !has(model, name, 'deleted'));
  const [sendsAgain, keepsViews] = [pick([false, true, true]), pick([false, canRebuild])];
  await site.stop();
  await site.tidemark('restore', ...(await site.putBack!(keepsViews)));
  const lost = rules.restore(model, model.backup!);
  site.receiver.expectRepeats();
  await site.start();
  const saved = model.backup!.readers.map(({ name }) => name);
  for (const reader of model.readers)
    if (reader.kind === 'consumer' && !saved.includes(reader.name)) await createConsumer(site, reader);
  await site.tidemark('log', 'resume-webhooks');
  if (!sendsAgain) return;
  if (pick([false, true])) await check(model, site);
  for (const source of STREAMS) {
    for (const entry of rules.streamsOf(source).flatMap((name) => lost[name])) rules.place(model, source, entry);
    await send(site, source, entriesOf(model, source));
  }
}

async function move(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const store = pick(STORES.filter((one) => !model.stores.includes(one)));
  await createStore(site, store);
  if (pick([false, true])) await site.tidemark('log', 'move', store);
  await site.stop();
  // Postgres has only hashes, so it cannot name the id of an event that the log lacks.
  const lacksOps = STREAMS.some((name) => model.streams[name].erasures > 0 || has(model, name, 'deleted'));
  const lacksUsage = model.ledger.records.some(({ fate }) => fate === 'erased');
  const consent = lacksOps || lacksUsage || model.wasRestored || model.hasDroppedLetter ? ['--forget-ids'] : [];
  const printed = await site.tidemark('log', 'move', store, '--finish', ...consent, '--json');
  site.set(JSON.parse(printed.trim().split('\n').at(-1)!).settings);
  model.stores.push(store);
  model.backup = null;
  await shrinkPacks(model, site);
  await site.start();
}
