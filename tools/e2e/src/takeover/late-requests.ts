// Each case holds back one request of a real service until it can do harm, and then delivers it. It has a table of its
// own, and returns what that table's log must have in the end.
import { strict as assert } from 'node:assert';
import { connectRelay } from '@tidemark/libs-client';
import { anOp } from '@tidemark/op-store/testing';
import { TcpProxy } from '@tidemark/tools-services';
import { eventually } from '../testing/eventually.ts';
import type { Host, LinkedReplica, ReplicatedSite } from './replicated-site.ts';

export interface Sent {
  readonly event_id: string;
  readonly note: string;
}

/** Two hosts, and the names of the links to their log and their queues. */
export interface Stack {
  readonly site: ReplicatedSite;
  readonly log: 'Postgres' | 'DynamoDB';
  readonly broker: 'Postgres' | 'NATS';
}

interface Takeover {
  readonly stalled: Host;
  readonly other: Host;
}

const STALL = 'stall here';
/** The stall comes after DynamoDB's first round of 49 ops. */
const BATCH = [...eventsOf(0, 60, 'first'), ...eventsOf(60, 120, STALL)];

export const LATE_REQUESTS: Readonly<Record<string, (stack: Stack, table: string) => Promise<Sent[]>>> = {
  /** A relay and a fold-worker wake after an erasure of the events that the relay was appending. */
  async late_append({ site, log }, table) {
    const stalling = stallRelay(site, log, STALL);
    await send(site.hosts[0]!, table, BATCH);
    const { stalled, other } = await stalling;
    stalled['fold-worker'].process.kill('SIGSTOP');
    await erase(site, other, table);
    stalled['fold-worker'].process.kill('SIGCONT');
    heal(stalled.relay);
    return send(stalled, table, eventsOf(50, 70, 'resent'));
  },

  /** A relay goes on with its batch while its successor stores the same events, whose lamports must be raised. */
  async two_appends({ site, log }, table) {
    const pushed = anOp({ opId: 'pushed', lamport: BigInt(Date.now()) * 1000n });
    await connectRelay({ url: site.hosts[0]!.relay.url }).push(`0.${table}`, [pushed]);
    const stalling = stallRelay(site, log, STALL);
    await send(site.hosts[0]!, table, BATCH);
    const { stalled, other } = await stalling;
    await other.relay.proxies[log][0]!.cutBefore(STALL);
    heal(stalled.relay);
    await eventually(async () => assert.ok((await opsOf(stalled, table)).length > 70));
    heal(other.relay);
    return [...BATCH, ...(await send(other, table, eventsOf(120, 121, 'last')))];
  },

  /** A relay parks an event that its successor has parked, and that is erased by now. */
  async late_parking({ site, broker }, table) {
    const stalling = stallRelay(site, broker, broker === 'NATS' ? 'Tidemark-Reason' : 'INTO queue_dead_letters');
    // Postgres refuses the character in the id, and DynamoDB the size.
    const flawed = { event_id: 'flawed\u0000', note: 'x'.repeat(broker === 'NATS' ? 420_000 : 1) };
    await send(site.hosts[0]!, table, [...eventsOf(0, 1, 'first'), flawed]);
    const { stalled, other } = await stalling;
    await erase(site, other, table);
    heal(stalled.relay);
    return [];
  },

  /** The request of an erasure reaches its relay after a second run of the command, and after new events. */
  async late_erasure({ site }, table) {
    const [first, second] = site.hosts as [Host, Host];
    await send(first, table, eventsOf(0, 3, 'first'));
    const gateway = await TcpProxy.before(first.relay.url);
    try {
      const held = gateway.cutBefore(`DELETE /v1/streams/0.${table}`);
      const hanging = site.run('erase', table, '--yes', '--no-fold', '--relay', gateway.url);
      await held;
      await erase(site, second, table);
      const later = await send(second, table, eventsOf(2, 8, 'later'));
      await eventually(async () => assert.equal((await opsOf(second, table)).length, later.length));
      gateway.heal();
      assert.equal((await hanging).code, 0);
      return later;
    } finally {
      gateway.close();
    }
  },

  /** Erased events are sent again to an ingest that cannot learn of the erasure. */
  async unheard_erasure({ site, broker }, table) {
    const host = site.hosts[0]!;
    await send(host, table, eventsOf(0, 3, 'first'));
    await erase(site, host, table);
    host.ingest.proxies[broker][0]!.cut();
    const resent = eventsOf(0, 3, 'resent');
    assert.equal((await post(host, table, resent)).status, 503);
    heal(host.ingest);
    return send(host, table, resent);
  },
};

export function heal({ proxies }: LinkedReplica): void {
  for (const proxy of Object.values(proxies).flat()) proxy.heal();
}

export async function opsOf({ relay }: Host, table: string) {
  const { ops } = await connectRelay({ url: relay.url }).pull(`0.${table}`, 0n);
  return ops;
}

/** Cuts all links of the relay that next sends the text to the store. */
async function stallRelay(site: ReplicatedSite, store: Stack['log' | 'broker'], text: string): Promise<Takeover> {
  const found = new AbortController();
  const cuts = site.hosts.map((host) => host.relay.proxies[store][0]!.cutBefore(text, found.signal).then(() => host));
  const stalled = await Promise.race(cuts);
  found.abort();
  for (const proxy of Object.values(stalled.relay.proxies).flat()) proxy.cut();
  return { stalled, other: site.hosts.find((host) => host !== stalled)! };
}

function erase(site: ReplicatedSite, host: Host, table: string): Promise<string> {
  return site.tidemark('erase', table, '--yes', '--relay', host.relay.url, '--fold', host['fold-worker'].url);
}

/** Retries like a sender. Returns the events. */
async function send(host: Host, table: string, events: Sent[]): Promise<Sent[]> {
  await eventually(async () => assert.equal((await post(host, table, events)).status, 200));
  return events;
}

function post({ ingest }: Host, table: string, events: readonly Sent[]): Promise<Response> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(events) };
  return fetch(`${ingest.url}/v1/ingest?table=${table}`, request);
}

function eventsOf(from: number, to: number, note: string): Sent[] {
  return Array.from({ length: to - from }, (_, at) => ({ event_id: `e${from + at}`, note }));
}
