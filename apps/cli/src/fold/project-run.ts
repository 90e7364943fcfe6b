import {
  eventFor,
  NOT_PLACED,
  type Projection,
  Replay,
  type ReplayedOp,
  type ReplayedStep,
  type ReplayFailure,
} from '@tidemark/fold';
import { counted } from '@tidemark/kernel/counted';
import { systemClock } from '@tidemark/service-kit/system';
import { encodeOp } from '@tidemark/wire';
import { complain, EXIT, Problem } from '../kit/terminal.ts';
import { type ProjectedLog, type ProjectedPage, unplaced } from './project-log.ts';
import type { EventSelection } from './selection.ts';

export interface ProjectJob extends ProjectedLog {
  readonly kind: string;
  readonly projections: readonly Projection[];
  readonly file: string;
  readonly digest: string | undefined;
}

/** A line of the output. As CSV it has `id`, and the members of `body`. */
export type ProjectedLine = Readonly<Record<'text' | 'id' | 'body', string>>;

const BATCH_LINES = 1000;

/** Turns the pages of a log into the output of `fold project`. */
export class ProjectRun {
  readonly #job: ProjectJob;
  readonly #selection: EventSelection;
  readonly #replay: Replay;
  /** The events without a readable time that concern a wanted key, by their field. */
  readonly #undated = new Map<string, { count: number; readonly example: string }>();
  /** The selected ops of the page that is being folded. */
  #page = new Map<bigint, ReplayedOp>();
  #changes: ReplayedStep[] = [];
  #printed = 0;

  constructor(job: ProjectJob, selection: EventSelection) {
    this.#job = job;
    this.#selection = selection;
    const onStep = (step: ReplayedStep): void => this.#note(step);
    this.#replay = new Replay({ projections: job.projections, wanted: job, clock: systemClock, onStep });
  }

  async *lines(pages: AsyncIterable<ProjectedPage>): AsyncGenerator<readonly ProjectedLine[]> {
    const { kind, key } = this.#job;
    for await (const { stream, ops } of pages) {
      const selected = ops.map((op) => this.#select(op)).filter((op) => op !== null);
      this.#page = new Map(selected.map((op) => [op.seq, op]));
      await this.#replay.add(stream, selected);
      if (key === undefined) continue;
      const failedAt = this.#replay.failureOf(kind, key)?.seq;
      const changes = this.#changes.splice(0).filter(({ event }) => failedAt === undefined || event.seq < failedAt);
      this.#printed += changes.length;
      yield changes.map((change) => this.#lineOf(change));
    }
    if (key !== undefined || this.#selection.unknownFields.length > 0) return;
    const states = this.#replay.statesOf(kind);
    this.#printed = states.length;
    for (let at = 0; at < states.length; at += BATCH_LINES)
      yield states
        .slice(at, at + BATCH_LINES)
        .map(({ id, text }) => ({ id, body: text, text: `{"key":${JSON.stringify(id)},"state":${text}}` }));
  }

  /** Prints why the output is incomplete, and then a summary. Returns the exit code. */
  sayEnd(module: string): number {
    const { key } = this.#job;
    const { selected, later, unmatched, undated } = this.#selection.counts;
    const problem = this.#findUnknownFields() ?? this.#findFailures() ?? this.#findEmptiness();
    problem?.lines.forEach(complain);
    const leftOut = [
      later > 0 && `${later} that arrived later`,
      unmatched > 0 && `${unmatched} that --where does not match`,
      undated > 0 && `${undated} without a time`,
    ].filter(Boolean);
    const printed = counted(this.#printed, key === undefined ? 'state' : 'change');
    const summary = `${printed} from ${counted(selected, 'event')}, by ${module}`;
    complain(leftOut.length > 0 ? `${summary}; left out: ${leftOut.join(', ')}` : summary);
    return problem?.exitCode ?? EXIT.ok;
  }

  #select({ seq, op }: ReplayedOp): ReplayedOp | null {
    if (eventFor(this.#job.source, seq, op) === null) return null;
    const choice = this.#selection.choose(op);
    if (choice.kind === 'left-out') return null;
    return { seq, op, doubt: choice.kind === 'undated' ? choice.field : undefined };
  }

  #note(step: ReplayedStep): void {
    const { kind, key } = this.#job;
    const { seq, id } = step.event;
    if (key !== undefined && step.kind === kind && step.changed !== null) this.#changes.push(step);
    const field = this.#page.get(seq)?.doubt;
    if (field === undefined) return;
    const example = `${JSON.stringify(id)} of the key ${JSON.stringify(step.key)}`;
    this.#undated.getOrInsert(field, { count: 0, example }).count++;
    // An event with several keys counts once.
    this.#page.delete(seq);
  }

  #lineOf({ event: { id, seq, arrivedAt }, changed }: ReplayedStep): ProjectedLine {
    const { op } = this.#page.get(seq)!;
    // In JSON, these characters can only be white space.
    const event = this.#job.source.table === undefined ? encodeOp(op) : (op.value ?? 'null').replace(/[\t\r\n]/g, '');
    const [arrival, rest] = [`"arrived_at":${JSON.stringify(arrivedAt)}`, `"event":${event},"state":${changed}`];
    return { id, body: `{${arrival},${rest}}`, text: `{${arrival},"id":${JSON.stringify(id)},${rest}}` };
  }

  #findUnknownFields(): Problem | null {
    const { accepted, unknownFields } = this.#selection;
    if (unknownFields.length === 0) return null;
    const fix = `check the name, or add ${accepted.suggest(...unknownFields)}`;
    return new Problem(`--where: no event that was read has the field ${unknownFields.join(' or ')}: ${fix}`);
  }

  #findFailures(): Problem | null {
    const { stream, kind, key } = this.#job;
    const replay = this.#replay;
    const failures = key === undefined ? replay.failuresOf(kind) : [replay.failureOf(kind, key) ?? []].flat();
    if (failures.length === 0) return null;
    if (failures.some(({ reason }) => reason === NOT_PLACED)) return unplaced(stream);
    // The doubt of an undated event is the name of its field.
    const lines = failures.filter(({ reason }) => !this.#undated.has(reason)).map(describeFailure);
    for (const [field, { count, example }] of this.#undated) {
      const fix = `to fold without such events, add ${this.#selection.accepted.suggest(field)}`;
      lines.push(`no readable time in ${field}: ${counted(count, 'event')}, such as ${example}; ${fix}`);
    }
    return new Problem([...lines, 'the output is incomplete: it omits every state that may lack an event']);
  }

  #findEmptiness(): Problem | null {
    const { stream, key } = this.#job;
    const { counts, firstLaterMs } = this.#selection;
    if (key === undefined ? counts.selected > 0 : this.#printed > 0) return null;
    const lines = [
      key === undefined ? 'no event is selected' : `no selected event changes the key ${JSON.stringify(key)}`,
    ];
    if (counts.seen === 0) lines.push(`check the name ${stream}, or add --wait if events are still queued`);
    if (counts.later > 0) {
      const fix = 'imported and resent events arrived on the day of the import, so select those with --where';
      lines.push(`the first later event arrived at ${new Date(firstLaterMs).toISOString()}: ${fix}`);
    }
    return new Problem(lines, EXIT.notFound);
  }
}

function describeFailure({ kind, key, event, seq, reason }: ReplayFailure): string {
  const subject = key === null ? `any key of ${kind} may lack` : `the key ${JSON.stringify(key)} of ${kind} lacks`;
  return `${subject} the event ${JSON.stringify(event)} (seq ${seq}): ${reason}`;
}
