import type { ConnectOptions } from '../../service.ts';
import type { World } from '../../world.ts';
import type { Pushed, WriterOptions } from '../writer.ts';

export interface LiveListOptions
  extends
    Pick<WriterOptions, 'domain' | 'author' | 'name'>,
    Pick<ConnectOptions, 'token' | 'timeoutMs'>,
    Partial<World> {
  readonly relayUrl: string;
  readonly foldUrl: string;
  readonly stream: string;
  readonly kind: string;
  /**
   * Holds the unsent edits and the cached documents. In a browser pass `localStorage`, whose unsent edits are also
   * copied to IndexedDB. Elsewhere pass an object, and save it as JSON in a subscriber.
   */
  readonly state: Record<string, string>;
}

/** Its functions need no `this`. `Fields` is what you know about the fields; it is not checked. */
export interface LiveList<Fields = Record<string, unknown>> {
  /** Writes any JSON value. Throws and makes no edit if the value is invalid, the state full, or the list closed. */
  readonly set: <Field extends keyof Fields & string>(id: string, field: Field, value: Fields[Field]) => void;
  /** Deletes a document, and throws like `set`. */
  readonly delete: (id: string) => void;
  /** Returns the same object until something in it changes. Do not modify it. */
  readonly getSnapshot: () => ListSnapshot<Fields>;
  /** Calls the listener after each change of the snapshot, until the returned function is called. */
  readonly subscribe: (listener: (snapshot: ListSnapshot<Fields>) => void) => () => void;
  /** Empties `refused`. Call it when the user has been told. */
  readonly dismissRefused: () => void;
  /** Ends all requests. Unsent edits stay in the state, for the next list of the stream. */
  readonly close: () => void;
}

export interface ListSnapshot<Fields = Record<string, unknown>> {
  /** The fields by id, in the UTF-8 order of the ids, with this device's edits applied. */
  readonly documents: ReadonlyMap<string, Readonly<Partial<Fields>>>;
  /** Whether the documents have been loaded, now or on an earlier visit. Until then an empty list means nothing. */
  readonly isLoaded: boolean;
  /** `offline`: the last push or read failed, and is being retried. `closed` follows `close` and `clearLists`. */
  readonly connection: 'connecting' | 'online' | 'offline' | 'closed';
  /** How many edits of the stream the relay has not confirmed, including those of other tabs and kinds. */
  readonly unsent: number;
  /** The edits that this list pushed and the relay will never accept. They have been undone. */
  readonly refused: Pushed['refused'];
  /** What is failing now. A failed request is a ServiceError. */
  readonly errors: { readonly push: Error | null; readonly read: Error | null; readonly storage: Error | null };
}
