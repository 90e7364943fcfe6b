import {
  findIn,
  JsonNumber,
  JsonObject,
  type JsonValue,
  parseStreamName,
  readJson,
  withoutPartition,
} from '@tidemark/wire';
import { readWarningHeader } from '@tidemark/wire/warning-header';
import { type ApiResponse, type Api, segment, streamRoute } from '../kit/api.ts';

/** The documents of one kind at a fold-worker. */
export interface DocumentSource {
  readonly api: Api;
  readonly stream: string;
  readonly kind: string;
}

export interface ListedDocument {
  readonly id: string;
  readonly fields: JsonObject;
  /** The document as the fold-worker sent it. */
  readonly whole: JsonObject;
}

/** A page of a list or of changes, with all digits and with members in their stored order. */
export interface ListedPage {
  readonly documents: readonly ListedDocument[];
  readonly next: string | null;
  readonly foldedThrough: bigint;
  /** The table has partitions, and `foldedThrough` covers only its old stream. */
  readonly isSplit: boolean;
  readonly warning: string | null;
  /** A text for each failed key that the page has passed. */
  readonly failures: readonly string[];
  /** This member and the next two are only set in a page of changes. */
  readonly removed: readonly string[];
  readonly isReset: boolean;
  readonly isComplete: boolean;
}

/** The table that the name of a stream or of a partition refers to. */
export const topicOf = (stream: string): ReturnType<typeof parseStreamName> =>
  parseStreamName(withoutPartition(stream));

export const listRoute = ({ stream, kind }: DocumentSource): string =>
  `${streamRoute(stream)}/documents/${segment(kind)}`;

/** Throws a Problem if the response is an error, or is not a page. */
export function pageOf(api: Api, response: ApiResponse): ListedPage {
  const { members } = bodyOf(api, response);
  const [documents, next, removed] = [members.get('documents'), members.get('next'), members.get('removed')];
  if (!Array.isArray(documents) || (next !== null && typeof next !== 'string')) throw api.unexpectedResponse();
  const through = members.get('folded_through');
  return {
    documents: documents.map((document) => documentOf(api, document)),
    next,
    foldedThrough: through instanceof JsonNumber ? BigInt(through.text) : 0n,
    warning: readWarningHeader(response.headers),
    failures: failuresIn(members),
    isSplit: members.has('partitions'),
    removed: Array.isArray(removed) ? removed.map(String) : [],
    isReset: members.get('reset') === true,
    isComplete: members.get('complete') === true,
  };
}

/** Turns a response with one document into a page. */
export function pageOfOne(api: Api, response: ApiResponse): ListedPage {
  const whole = bodyOf(api, response);
  const through = whole.members.get('folded_through');
  return {
    documents: [documentOf(api, whole)],
    next: null,
    foldedThrough: through instanceof JsonNumber ? BigInt(through.text) : 0n,
    warning: readWarningHeader(response.headers),
    failures: failuresIn(whole.members),
    isSplit: whole.members.has('partitions'),
    removed: [],
    isReset: false,
    isComplete: true,
  };
}

function failuresIn(page: JsonObject['members']): string[] {
  const failed = page.get('failed');
  return (Array.isArray(failed) ? failed : []).map((failure) => {
    const [key, event, reason] = ['key', 'event', 'reason'].map((name) => (failure as JsonObject).members.get(name));
    const owner = (failure as JsonObject).members.get('partition_key');
    const anyDocument = owner === undefined ? 'any document' : `any document of ${JSON.stringify(owner)}`;
    const subject = key === null ? `${anyDocument} may lack` : `the document ${JSON.stringify(key)} lacks`;
    return `${subject} ${event === null ? 'an op' : JSON.stringify(event)}: ${String(reason)}`;
  });
}

export function bodyOf(api: Api, response: ApiResponse): JsonObject {
  if (response.status >= 300) throw api.refusal(response);
  try {
    const body = readJson(response.text, { depthMax: Infinity, checkSurrogates: false });
    if (body instanceof JsonObject) return body;
  } catch {
    // This is reported below, like JSON of another form.
  }
  throw api.unexpectedResponse();
}

function documentOf(api: Api, whole: JsonValue): ListedDocument {
  if (!(whole instanceof JsonObject)) throw api.unexpectedResponse();
  const [id, fields] = [whole.members.get('id'), whole.members.get('fields')];
  if (typeof id !== 'string' || !(fields instanceof JsonObject)) throw api.unexpectedResponse();
  return { id, fields, whole };
}

/** The seq of the last event of a record or group. It can be above the watermark. */
export function seqOf({ whole }: ListedDocument): bigint {
  const found = findIn(whole, { text: 'seq', path: ['versions', 'body', 'seq'] });
  return found.kind === 'value' && found.value instanceof JsonNumber ? BigInt(found.value.text) : 0n;
}

/** The value of a document whose only field is `body`, such as a record or a total. */
export function recordOf({ fields: { members } }: ListedDocument): JsonValue | undefined {
  return members.size === 1 ? members.get('body') : undefined;
}

/**
 * Returns the members of a total, or null for other documents. A total is a document in a table's stream that has a
 * count and is not a record.
 */
export function totalOf({ stream, kind }: DocumentSource, document: ListedDocument): JsonObject['members'] | null {
  const [table, body] = [topicOf(stream)?.table, recordOf(document)];
  if (table === undefined || table === kind || !(body instanceof JsonObject)) return null;
  return body.members.get('count') instanceof JsonNumber ? body.members : null;
}
