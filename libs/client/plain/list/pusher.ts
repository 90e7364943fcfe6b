import { type ConnectOptions, within } from '../../service.ts';
import { type World, worldWith } from '../../world.ts';
import { RelayClient } from '../relay.ts';
import type { Writer } from '../writer.ts';
import { type ListState, notifyLists } from './list-state.ts';
import type { Refusals } from './refusals.ts';
import { type LoopOwner, RETRY, TokenRenewals, waitToRetry } from './retry.ts';

interface PusherOptions extends LoopOwner {
  readonly relay: ConnectOptions;
  readonly writer: Writer;
  readonly state: ListState;
  readonly refusals: Refusals;
}

const LAST_PUSH_MS_MAX = 5000;

/** Pushes the unsent ops of a stream, also those of other kinds and tabs. */
export class Pusher {
  error: Error | null = null;
  readonly #options: PusherOptions;
  readonly #world: World;
  readonly #relay: RelayClient;
  readonly #renewals = new TokenRenewals();
  #isRunning = false;

  constructor(options: PusherOptions) {
    this.#options = options;
    this.#world = worldWith(options.relay);
    this.#relay = this.#connect({ ...this.#renewals.limit(options.relay), retry: RETRY });
  }

  /** Pushes until nothing is unsent or the list closes. Does nothing if it is running already. */
  async run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const { state, signal, checkOpen, update } = this.#options;
    let failures = 0;
    while (checkOpen() && state.readUnsentIds().size > 0) {
      this.error = await this.#push(this.#relay, signal).catch((thrown: Error) => thrown);
      update();
      if (this.error !== null) await waitToRetry(this.#world, this.error, failures++, signal);
    }
    this.#isRunning = false;
    this.error = null;
    update();
  }

  /** Makes one bounded attempt, and never rejects. It takes the token at once, because the user may change next. */
  async pushLast(): Promise<void> {
    const { token: source } = this.#options.relay;
    const ending = new AbortController();
    const attempt = async (): Promise<void> => {
      const token = typeof source === 'function' && { token: await source({ refused: false }) };
      await this.#push(this.#connect({ ...token, retry: { attemptsMax: 1 } }), ending.signal);
    };
    // After a failure the ops stay in the state, for the next list of the stream.
    await within(this.#world.sleeper, LAST_PUSH_MS_MAX, attempt()).catch(() => {});
    ending.abort();
  }

  /** The client sends nothing after a sign-out. */
  #connect(options: Partial<ConnectOptions>): RelayClient {
    const { relay, state } = this.#options;
    const { fetch: send } = this.#world;
    const fetch: World['fetch'] = (url, init) =>
      state.isSignedOut ? Promise.reject(new Error('the user has signed out')) : send(url, init);
    return new RelayClient({ ...relay, ...options, fetch });
  }

  async #push(relay: RelayClient, signal: AbortSignal): Promise<Error | null> {
    const { writer, state, refusals } = this.#options;
    const { stored, refused, error } = await writer.push(relay, undefined, { signal });
    if (state.isSignedOut || (stored === 0 && refused.length === 0)) return error;
    this.#renewals.reset();
    const unsent = state.readUnsentIds();
    for (const refusal of refused) {
      writer.drop(refusal.op);
      // Another list may have pushed the op too, and its refusal may be dismissed already.
      if (unsent.has(refusal.op.opId)) refusals.store(refusal, state.edits);
      refusals.show(refusal);
    }
    notifyLists();
    return error;
  }
}
