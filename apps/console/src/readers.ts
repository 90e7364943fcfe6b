// The services as libs/billing reads them, with the caller's own credentials.
import type { Search } from '@tidemark/billing/warnings';
import type { DeadLetter, Parsed, PulledOps, StreamEnds, TableIntake } from '@tidemark/wire/responses';
import type { ConsoleSettings } from './config.ts';
import { CALL_MS_MAX, forward } from './forward.ts';

type Read<T> = Parsed<T, number | string>;

/** Resolves to the body of a 200, and throws `Refused` for any other response. */
export type Get = <T>(path: string) => Promise<Read<T>>;

export class Refused extends Error {
  readonly status: number;

  constructor(message: string, status: number) {
    super(message);
    this.status = status;
  }
}

const PAGE_OPS = 1000;
/** What is assumed for a caller who may not observe the tenant. The rejects are then searched in any case. */
const UNKNOWN_INTAKE = { has_rejects: true, queue_losses: [], restores: [], former_dead_letters: 0 };
const segment = encodeURIComponent;

/** The result starts no request after CALL_MS_MAX, which bounds a search of many rejects. */
export function connectAsCaller(service: string, authorization: string | undefined, settings: ConsoleSettings): Get {
  const deadline = AbortSignal.timeout(CALL_MS_MAX);
  return async (path) => {
    if (deadline.aborted) throw new Refused(`the search was stopped after ${CALL_MS_MAX / 1000} s`, 422);
    const { status, body } = await forward(service, { method: 'GET', path, authorization }, settings);
    if (status !== 200) throw new Refused(reasonIn(body), status);
    return JSON.parse(body, exactIntegers);
  };
}

export function relayReader(get: Get, mayObserve: boolean): Search['relay'] {
  return {
    fetchEndsIfAllowed: (stream) => unless(403, get<StreamEnds>(`/v1/streams/${segment(stream)}/head`)),
    fetchIntake: async (tenant, table) =>
      mayObserve ? get<TableIntake>(`/v1/intake/${segment(tenant)}/${segment(table)}`) : UNKNOWN_INTAKE,
    listDeadLetters: async (tenant) => (mayObserve && (await unless(404, listDeadLetters(get, tenant)))) || [],
    fetchDeadLetter: (tenant, id) =>
      get<DeadLetter>(`/v1/dead-letters/${segment(tenant)}/${segment(id)}`).catch((error: Refused) => {
        if (error.status === 403) return 'denied';
        if (error.status === 404) return 'gone';
        throw error;
      }),
    async *readOps(stream, { since, head }) {
      for (let cursor = since; cursor < head;) {
        const { ops, next } = await get<PulledOps>(`/streams/${segment(stream)}/ops?since=${cursor}&limit=${PAGE_OPS}`);
        if (BigInt(next) === cursor) throw new Refused(`${stream} cannot be read through seq ${head} yet`, 503);
        cursor = BigInt(next);
        yield { ops, next: cursor };
      }
    },
  };
}

async function listDeadLetters(get: Get, tenant: string): Promise<Read<DeadLetter>[]> {
  type Page = { dead_letters: DeadLetter[]; next: string | null };
  const letters: Read<DeadLetter>[] = [];
  for (let query = ''; ;) {
    const page = await get<Page>(`/v1/dead-letters/${segment(tenant)}${query}`);
    letters.push(...page.dead_letters);
    if (page.next === null) return letters;
    query = `?after=${segment(page.next)}`;
  }
}

/** Resolves to null if the request is refused with this status. */
export const unless = <T>(status: number, reading: Promise<T>): Promise<T | null> =>
  reading.catch((error: unknown) => {
    if (error instanceof Refused && error.status === status) return null;
    throw error;
  });

function exactIntegers(_name: string, value: unknown, context?: { readonly source: string }): unknown {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? context?.source : value;
}

function reasonIn(body: string): string {
  try {
    return String((JSON.parse(body) as { error: unknown }).error);
  } catch {
    return body.slice(0, 300);
  }
}
