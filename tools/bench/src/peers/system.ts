import type { Server } from '@tidemark/tools-services';

export type SystemServer = Pick<Server, 'endpoint' | 'pid' | 'pids' | 'crash' | 'restart' | 'stop'>;

/** Running servers that take events durably, keep the order of each stream, and recognise a retry. */
export interface System {
  /** With its version, for the report. */
  readonly about?: string;
  /** In the order in which they start. Writers talk to the last one. */
  readonly servers: readonly SystemServer[];
  /** A text in the last message of an append. Default: one that each event has. */
  readonly lastMessage?: string;
  /** One connection, which never retries by itself. Creates the stream if that is needed. */
  connect(endpoint: string, stream: number): Promise<Writer>;
  /** One client of the system's own library, for the writers of all streams. */
  share?(): Promise<SharedClient>;
  /** A whole stream. */
  read?(stream: number): Promise<Event[]>;
  /** Instead of `read`, for a queue: the events of all streams, once, at the end. */
  drain?(): Promise<Event[]>;
}

export interface Writer {
  /** Resolves when the events are durable, by this call or an earlier one with the same batch. */
  append(batch: Batch): Promise<unknown>;
  close(): unknown;
}

export interface SharedClient {
  writerOf(stream: number): Pick<Writer, 'append'>;
  close(): unknown;
}

export interface Batch {
  /** How many batches its stream had before. */
  readonly nth: number;
  readonly events: readonly Event[];
}

export interface Event {
  readonly event_id: string;
  readonly stream: number;
  /** Its place in the stream, from 0. */
  readonly n: number;
  readonly type: string;
  readonly note: string;
}

const EVENT_BYTES = 300;
const FRAME_BYTES = '{"event_id":"-","stream":,"n":,"type":"noted","note":""}'.length + 8;
const NOTES = Array.from({ length: EVENT_BYTES }, (_, length) => ''.padEnd(length, 'a note of no importance '));

/** 300 bytes as JSON. Ids ascend within a stream, as time-ordered UUIDs do. */
export function eventOf(stream: number, n: number): Event {
  const note = NOTES[EVENT_BYTES - FRAME_BYTES - 2 * String(stream).length - String(n).length] as string;
  return { event_id: `${stream}-${String(n).padStart(8, '0')}`, stream, n, type: 'noted', note };
}

export interface Damage {
  lost: number;
  doubled: number;
  reordered: number;
}

/**
 * Compares what was read with the number of acknowledged events of each stream. An event with other content counts as
 * lost.
 */
export function damageOf(acknowledged: readonly number[], read: Iterable<Event>): Damage {
  const damage = { lost: acknowledged.reduce((sum, n) => sum + n, 0), doubled: 0, reordered: 0 };
  const streams = acknowledged.map((count) => ({ seen: new Uint8Array(count), highest: -1 }));
  for (const event of read) {
    const stream = streams[event.stream];
    if (stream?.seen[event.n] === undefined) throw new Error(`never sent: ${JSON.stringify(event)}`);
    const sent = eventOf(event.stream, event.n);
    if (event.event_id !== sent.event_id || event.type !== sent.type || event.note !== sent.note) continue;
    if (stream.seen[event.n] === 1) {
      damage.doubled++;
      continue;
    }
    stream.seen[event.n] = 1;
    damage.lost--;
    if (event.n < stream.highest) damage.reordered++;
    else stream.highest = event.n;
  }
  return damage;
}
