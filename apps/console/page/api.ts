import type { Parsed } from '@tidemark/wire/responses';
import { readWarningHeader } from '@tidemark/wire/warning-header';
import { parseJson } from './text.ts';

export const SERVICES = ['ingest', 'relay', 'fold-worker'] as const;
export type Service = (typeof SERVICES)[number];
/** The console's own server has the route `/warnings`. */
type Server = Service | 'console';
export type Query = Readonly<Record<string, string | number | bigint | null | undefined>>;

/** A response of libs/wire, as the page has parsed it. */
export type Read<T> = Parsed<T, bigint, bigint>;

/** A call that failed. `status` is 0 if there was no response, and `outcome` is the value of Tidemark-Outcome. */
export class Refusal extends Error {
  readonly status: number;
  readonly outcome: string;
  /** The response has taken too long, so the server may well be running. */
  readonly isTimeout: boolean;

  constructor(message: string, status: number, outcome: string, isTimeout = status === 504) {
    super(message);
    this.status = status;
    this.outcome = outcome;
    this.isTimeout = isTimeout;
  }
}

/** The token lives as long as the tab, and is never part of an address. */
export const TOKEN_KEY = `tidemark.token:${location.pathname}`;

/** A template whose values are percent-encoded. */
export const path = (parts: TemplateStringsArray, ...values: (string | bigint)[]): string =>
  String.raw(parts, ...values.map((value) => encodeURIComponent(String(value).toWellFormed())));

export function withQuery(place: string, query: Query): string {
  const given = Object.entries(query).filter(([, value]) => (value ?? '') !== '');
  return given.length === 0
    ? place
    : `${place}?${new URLSearchParams(given.map(([name, value]) => [name, `${value}`]))}`;
}

export const get = <Body>(service: Server, place: string, query: Query = {}) =>
  call<Body>('GET', service, withQuery(place, query));

export const call = async <Body>(method: string, service: Server, place: string): Promise<Read<Body>> =>
  (await exchange<Body>(method, service, place)).body;

/** The services that cannot be reached now, with the reason. The window gets the event `outage` for each. */
export const outages = new Map<Server, Refusal>();

const PROBE = '/v1/caller';
const PROBE_EVERY_MS = 2000;

const isOutage = ({ status }: Refusal): boolean => [0, 502, 504].includes(status);

/**
 * Calls a public route of a service once. Every integer of the response is a bigint, and `warning` is its
 * Tidemark-Warning.
 */
export async function exchange<Body>(
  method: string,
  service: Server,
  place: string,
  sent: { readonly tenant?: string; readonly body?: string } = {},
): Promise<Exchanged<Body>> {
  // Reads of a service that hangs would take all six connections of the browser, and hold up those of the others.
  if (method === 'GET' && place !== PROBE && outages.has(service)) throw outages.get(service)!;
  return send<Body>(method, service, place, sent).catch((refusal: Refusal) => {
    if (isOutage(refusal) && !outages.has(service)) void watchOutage(service, refusal);
    throw refusal;
  });
}

type Exchanged<Body> = { body: Read<Body>; warning: string | null };

/** Probes the service until it responds, and then has the page load everything again. */
async function watchOutage(service: Server, first: Refusal): Promise<void> {
  for (let refusal: Refusal | null = first; refusal !== null && isOutage(refusal);) {
    outages.set(service, refusal);
    dispatchEvent(new Event('outage'));
    await new Promise((wake) => setTimeout(wake, PROBE_EVERY_MS));
    refusal = await send('GET', service, PROBE, {}).then(
      () => null,
      (error: Refusal) => error,
    );
  }
  outages.delete(service);
  dispatchEvent(new Event('refresh'));
}

async function send<Body>(
  method: string,
  service: Server,
  place: string,
  sent: { readonly tenant?: string; readonly body?: string },
): Promise<Exchanged<Body>> {
  const token = sessionStorage.getItem(TOKEN_KEY);
  const headers = { 'tidemark-console': '1', ...(token && { authorization: `Bearer ${token}` }) };
  const signal = AbortSignal.timeout(30_000);
  const lost = (): never => {
    throw new Refusal('the console does not respond', 0, 'unknown', signal.aborted);
  };
  const url = withQuery(`api/${service}`, { path: place, tenant: sent.tenant });
  const response = await fetch(url, { method, headers, body: sent.body ?? null, signal }).catch(lost);
  const text = await response.text().catch(lost);
  const body = parseJson(text) as { error?: string; status?: string; checks?: object } | undefined;
  if (response.ok && (body !== undefined || response.status === 204))
    return { body: body as Read<Body>, warning: readWarningHeader(response.headers) };
  if (response.status === 401 && place !== PROBE) dispatchEvent(new Event('unauthenticated'));
  const failed = Object.entries(body?.checks ?? {}).filter(([, result]) => result !== 'ok');
  const message =
    body?.error || failed.map((check) => check.join(': ')).join('; ') || body?.status || text.slice(0, 300);
  const outcome = response.headers.get('tidemark-outcome') ?? 'unknown';
  throw new Refusal(message || `status ${response.status}`, response.status, outcome);
}

/** `next` is where the list continues, or null at its end. */
export interface Page<Item> {
  readonly items: readonly Item[];
  readonly next: string | null;
  /** Why a filter has found nothing, or what is doubtful about a total. */
  readonly warning?: string | null;
  /** What a read with `failed=skip` has passed. */
  readonly failed?: readonly Skipped[] | undefined;
}

/** An event that the state of `key` lacks. If `key` is null, any state may lack it. */
export interface Skipped {
  readonly key: string | null;
  /** Only the states of this partition key may lack it. */
  readonly partition_key?: string;
  readonly event: string | null;
  readonly reason: string;
}

export interface List<Item> {
  page(after: string | null, limit: number): Promise<Page<Item>>;
  /** The `after` of what follows this item. */
  key(item: Item): string;
}

/** A route with `after`, `limit` and `next`, whose items are in `member`. */
export function list<Item>(
  service: Server,
  place: string,
  member: string,
  key: keyof Read<Item>,
  query: Query = {},
): List<Read<Item>> {
  return {
    key: (item) => String(item[key]),
    async page(after, limit) {
      const url = withQuery(place, { ...query, after, limit });
      const { body, warning } = await exchange<Record<string, unknown>>('GET', service, url);
      const next = body.next === null ? null : String(body.next);
      return { items: body[member] as Read<Item>[], next, warning, failed: body.failed as Skipped[] | undefined };
    },
  };
}

export const PAGES_MAX = 10;

/** The whole list, or its first PAGES_MAX pages. */
export async function whole<Item>(source: List<Item>, after: string | null = null): Promise<Page<Item>> {
  const items: Item[] = [];
  let next = after;
  for (let pages = 0; pages === 0 || (next !== null && pages < PAGES_MAX); pages++) {
    const page = await source.page(next, 100);
    items.push(...page.items);
    next = page.next;
  }
  return { items, next };
}

const PAGE_ITEMS_MAX = 1000;

/** `read` is the number of items that were looked at. */
export type Found<Item> = Page<Item> & { readonly read: number };

interface SearchOptions<Item> {
  readonly rowsMax?: number;
  readonly pagesMax?: number;
  readonly signal?: AbortSignal;
  /** Gets what has been found so far, before each further page. */
  readonly report?: (soFar: Found<Item>) => void;
}

/** The next `rowsMax` items that match, from at most `pagesMax` pages. */
export async function search<Item>(
  source: List<Item>,
  after: string | null,
  matches: ((item: Item) => boolean) | null,
  { rowsMax = 50, pagesMax = PAGES_MAX, signal, report }: SearchOptions<Item> = {},
): Promise<Found<Item>> {
  const items: Item[] = [];
  let [next, read] = [after, 0];
  let warning: string | null = null;
  const failed: Skipped[] = [];
  for (let pages = 0; pages === 0 || (next !== null && pages < pagesMax); pages++) {
    signal?.throwIfAborted();
    if (pages > 0) report?.({ items: [...items], next, read, warning, failed });
    // Reading one more than is shown tells whether the list continues.
    const missing = matches === null ? Math.max(1, rowsMax + 1 - items.length) : Infinity;
    const page = await source.page(next, Math.min(missing, PAGE_ITEMS_MAX));
    warning ??= page.warning ?? null;
    failed.push(...(page.failed ?? []));
    for (const item of page.items) {
      // The parked ops of several partitions can have one seq.
      if (items.length >= rowsMax && source.key(item) !== source.key(items.at(-1)!))
        return { items, next: source.key(items.at(-1)!), read, warning, failed };
      read++;
      if (matches?.(item) ?? true) items.push(item);
    }
    next = page.next;
  }
  return { items, next, read, warning, failed };
}
