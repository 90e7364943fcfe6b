/** What users write to the services of a build, and all that they can read back. */
import { until } from '@tidemark/kernel/testing';
import { connectRelay, worldOf } from '@tidemark/libs-client';
import { anOp } from '@tidemark/op-store/testing';
import { type Op, encodePush } from '@tidemark/wire';
import { ask, post } from '../testing/http.ts';
import { start } from '../testing/lifetime-drill.ts';
import { operatorCommand } from '../testing/operator-command.ts';

export type Service = Awaited<ReturnType<typeof start>>;

/** The services that take writes. */
export interface Writers {
  readonly relay: Service;
  readonly ingest: Service;
}

export interface Services extends Writers {
  readonly fold: Service;
}

export const NOTES = 'notes';
export const EVENTS = '0.events';

export async function startWriters(build: string, env: NodeJS.ProcessEnv): Promise<Writers> {
  const [relay, ingest] = await Promise.all([start('relay', env, build), start('ingest', env, build)]);
  return { relay, ingest };
}

export async function startAll(build: string, env: NodeJS.ProcessEnv): Promise<Services> {
  const [writers, fold] = await Promise.all([startWriters(build, env), start('fold-worker', env, build)]);
  return { ...writers, fold };
}

export async function stop(...services: readonly Service[]): Promise<void> {
  for (const exit of await Promise.all(services.map(({ service }) => service.stop())))
    expect(exit).toMatchObject({ code: 0 });
}

/** Runs the command of a build, expects it to succeed, and resolves to what it prints. */
export async function tidemark(build: string, env: NodeJS.ProcessEnv, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await operatorCommand('tidemark', { ...process.env, ...env }, build)(...args);
  if (code !== 0) throw new Error(`tidemark ${args.join(' ')} ended with ${code}:\n${stdout}\n${stderr}`);
  return stdout;
}

/** Ops with values that a store could spoil. They leave one document, `round`, and delete another. */
export function notesOf(round: string): Op[] {
  const set = { domain: 'todo', targetKind: 'note', targetId: round, opType: 'set' };
  const dropped = { ...set, targetId: `${round}-dropped` };
  return [
    { ...set, field: 'title', value: '"Grüße 🌊"', lamport: 2n ** 53n + 1n, site: 2n ** 63n - 1n },
    { ...set, field: 'title', value: '"loses"', lamport: 1n },
    { ...set, field: 'due', value: null, extra: '{"unknown":12345678901234567890.10}' },
    { ...dropped, field: 'title', value: '1', lamport: 1n },
    { ...dropped, field: '', opType: 'delete', value: null, lamport: 2n },
  ].map((op, nth) => anOp({ ...op, opId: `${round}-${nth}` }));
}

export async function pushCounted(
  relay: Service,
  stream: string,
  ops: Op[],
): Promise<{ seq: number; repeated: number }> {
  const answer = await post(`${relay.url}/streams/${stream}/ops`, encodePush(ops));
  expect(await answer.json()).toEqual({ appended: ops.length });
  return { seq: Number(answer.headers.get('tidemark-seq')), repeated: Number(answer.headers.get('tidemark-repeated')) };
}

const eventWithId = (round: string) => `{"event_id":"${round}"}`;

/** One event with an id and one without. */
export const eventsOf = (round: string): string[] => [eventWithId(round), `{"round":"${round}"}`];

const postEvent = (ingest: Service, event: string) => ask(`${ingest.url}/v1/ingest?table=events`, event);

export async function postRound(ingest: Service, round: string): Promise<void> {
  for (const event of eventsOf(round)) expect(await postEvent(ingest, event)).toEqual({ ok: true });
}

/** Posts the event with an id of an earlier round, and resolves to the answer. */
export const postAgain = (ingest: Service, round: string): Promise<unknown> => postEvent(ingest, eventWithId(round));

/** Pushes the notes and posts the events of a round, and resolves when all are in the log. */
export async function write({ relay, ingest }: Writers, round: string): Promise<void> {
  expect(await pushCounted(relay, NOTES, notesOf(round))).toMatchObject({ repeated: 0 });
  await postRound(ingest, round);
  await untilDrained(relay);
}

export async function untilDrained(relay: Service): Promise<void> {
  await until(async () => (await ask<{ pending: number }>(`${relay.url}/v1/intake?wait=50`)).pending === 0);
}

export const headOf = async (relay: Service, stream: string): Promise<number> =>
  (await ask<{ head: number }>(`${relay.url}/v1/streams/${stream}`)).head;

/** Resolves when, of each stream, only the newest op is left in the database. */
export async function untilCut(relay: Service): Promise<void> {
  await until(async () => {
    const { streams } = await ask<{ streams: { head: number; floor: number }[] }>(`${relay.url}/v1/log/readers`);
    return streams.length > 0 && streams.every(({ head, floor }) => floor >= head - 1);
  }, 10);
}

export async function erase(relay: Service, stream: string): Promise<unknown> {
  return (await fetch(`${relay.url}/v1/streams/${stream}`, { method: 'DELETE' })).json();
}

export async function opsOf(relay: Service, stream: string): Promise<Op[]> {
  const ops: Op[] = [];
  for await (const page of connectRelay({ ...worldOf(globalThis), url: relay.url }).pages(stream, 0n))
    ops.push(...page.ops);
  return ops;
}

export interface Document {
  readonly id: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface Content {
  readonly ops: readonly Op[];
  readonly documents: readonly Document[];
  /** It would rise if a build folded the documents again instead of opening them. */
  readonly epoch: number;
}

/** Returns the content of a stream, once it is folded. */
export async function contentOf({ relay, fold }: Services, stream: string): Promise<Content> {
  const route = `${fold.url}/v1/streams/${stream}`;
  const { epoch } = await ask<Content>(`${route}/watermark?min_seq=${await headOf(relay, stream)}&wait=55`);
  const { documents } = await ask<Content>(`${route}/documents/${stream === EVENTS ? 'events' : 'note'}`);
  return { ops: await opsOf(relay, stream), documents, epoch };
}

/** Expects the ops and documents of these rounds, each once and in order, and resolves to them. */
export async function expectRounds(
  services: Services,
  pushed: readonly string[],
  posted = pushed,
): Promise<{ readonly notes: Content; readonly events: Content }> {
  await untilDrained(services.relay);
  const [notes, events] = [await contentOf(services, NOTES), await contentOf(services, EVENTS)];
  expect(notes.ops).toEqual(pushed.flatMap(notesOf));
  expect(notes.documents).toMatchObject(pushed.toSorted().map((id) => ({ id, fields: { title: 'Grüße 🌊' } })));
  const bodies = posted.flatMap(eventsOf);
  expect(events.ops.map(({ value }) => value)).toEqual(bodies);
  expect(events.documents.map(({ fields }) => JSON.stringify(fields.body)).sort()).toEqual(bodies.toSorted());
  return { notes, events };
}
