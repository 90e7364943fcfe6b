import {
  type Page as ExactPage,
  pullPage,
  pullPages,
  type PullOptions,
  tailByEvents,
  tailByPolls,
  type TailOptions,
} from '../pull.ts';
import { type Progress as ExactProgress, pushAll } from '../push.ts';
import { pushIf, type PushIfOutcome as ExactPushIfOutcome } from '../push-if.ts';
import { PushQueue } from '../push-queue.ts';
import { type CallOptions, checkList, type ConnectOptions, Service, type ServiceError } from '../service.ts';
import { exactOp, type NewOp, type Op, plainOp } from './op.ts';
import { type Page, plainPage } from './page.ts';
import { RelayClock } from './relay-clock.ts';
import { bigintOf, CONNECT_OPTIONS, only, seq } from './values.ts';

export type { Page };

export interface PushProgress {
  /** Number of ops, from the first one, that are certainly stored, now or before. */
  readonly stored: number;
  /** Highest seq among them; null if there are none. */
  readonly highestSeq: number | null;
  /**
   * How many of them the stream already had, by their ids. Undefined if nothing was sent, or the relay does not report
   * it.
   */
  readonly repeated: number | undefined;
}

/**
 * `pushed`: every op is stored. `op_refused`: the relay refuses this op; those before it are stored, those after it
 * were not sent. `interrupted`: of the ops after `stored`, the first `unknown` may be stored, the others are not. Push
 * again from `stored` on.
 */
export type PushOutcome =
  | ({ readonly kind: 'pushed' } & PushProgress)
  | ({ readonly kind: 'op_refused'; readonly op: Op; readonly error: ServiceError } & PushProgress)
  | ({ readonly kind: 'interrupted'; readonly unknown: number; readonly error: ServiceError } & PushProgress);

export interface PushOptions extends CallOptions {
  /** Called after each request that stored ops, with all that the push has stored so far. */
  readonly onProgress?: (progress: PushProgress) => void;
}

export type PushIfOutcome = ExactPushIfOutcome<number>;

/** Sends nothing: an unreachable relay shows at the first call. */
export const connectRelay = (options: ConnectOptions): RelayClient => new RelayClient(options);

/**
 * The streams of a relay. Temporary failures are retried, which is safe because ops are recognised by their ids. A call
 * that finally fails rejects with a ServiceError, except `push`, which returns what it achieved.
 */
export class RelayClient {
  readonly #service: Service;
  readonly #clock: RelayClock;
  readonly #pushes: PushQueue;

  constructor(options: ConnectOptions) {
    this.#service = new Service(only(options, CONNECT_OPTIONS));
    this.#clock = new RelayClock(this.#service);
    this.#pushes = new PushQueue(this.#service);
  }

  /**
   * The relay's time in milliseconds, up to a second behind; null if it does not tell. Needs the right to write to the
   * stream.
   */
  time(stream: string, options: CallOptions = {}): Promise<number | null> {
    return this.#clock.now(stream, only(options, 'signal'));
  }

  /** Appends the ops to the stream, in their order. {@link Writer.push} does it for the ops that a writer keeps. */
  async push(stream: string, ops: readonly NewOp[], options: PushOptions = {}): Promise<PushOutcome> {
    checkList(ops);
    const { onProgress } = only(options, 'signal onProgress');
    const report = (progress: ExactProgress) => onProgress?.(plainProgress(progress));
    const outcome = await pushAll(this.#pushes, stream, ops.map(exactOp), options, report);
    const progress = plainProgress(outcome);
    return outcome.kind === 'op_refused'
      ? { ...outcome, ...progress, op: plainOp(outcome.op) }
      : { ...outcome, ...progress };
  }

  /**
   * Appends all ops or none, if nothing was appended after `head`, the `next` of your last page. At most 49 ops. If it
   * rejects with the outcome `unknown`, call it again with the same ops.
   */
  async pushIf(stream: string, head: number, ops: readonly NewOp[], options: CallOptions = {}): Promise<PushIfOutcome> {
    checkList(ops);
    const outcome = await pushIf(
      this.#service,
      stream,
      bigintOf('head', head),
      ops.map(exactOp),
      only(options, 'signal'),
    );
    return outcome.kind === 'pushed'
      ? { ...outcome, highestSeq: seq(outcome.highestSeq) }
      : { ...outcome, head: seq(outcome.head), floor: seq(outcome.floor) };
  }

  /** Returns one page of ops after the cursor `since`. */
  async pull(stream: string, since = 0, options: PullOptions = {}): Promise<Page> {
    return plainPage(await pullPage(this.#service, stream, cursor(since), only(options, PULL_OPTIONS)));
  }

  /** Every page from `since` to the end of the stream. The next page is fetched when you ask for it. */
  pages(stream: string, since = 0, options: PullOptions = {}): AsyncGenerator<Page, void, undefined> {
    return plainPages(pullPages(this.#service, stream, cursor(since), only(options, PULL_OPTIONS)));
  }

  /** Yields the pages after `since`, and then new ops as they arrive, until `signal` aborts. */
  tail(stream: string, since = 0, options: TailOptions = {}): AsyncGenerator<Page, void, undefined> {
    return plainPages(tailByPolls(this.#service, stream, cursor(since), only(options, PULL_OPTIONS)));
  }

  /** Like `tail`, but on one open connection instead of long polls. */
  events(stream: string, since = 0, options: PullOptions = {}): AsyncGenerator<Page, void, undefined> {
    return plainPages(tailByEvents(this.#service, stream, cursor(since), only(options, PULL_OPTIONS)));
  }
}

const PULL_OPTIONS = 'limit waitSecs signal';

const cursor = (since: number) => bigintOf('since', since);

function plainProgress({ stored, highestSeq, repeated }: ExactProgress): PushProgress {
  return { stored, highestSeq: highestSeq === null ? null : seq(highestSeq), repeated };
}

async function* plainPages(pages: AsyncIterable<ExactPage>): AsyncGenerator<Page, void, undefined> {
  for await (const page of pages) yield plainPage(page);
}
