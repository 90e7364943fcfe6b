import { encodePush, type Op } from '@tidemark/wire';

type HeaderValues = Readonly<Record<string, string>>;

/** Posts JSON text, and returns the response whatever its status. */
export function post(url: string, body: string | Uint8Array, headers: HeaderValues = {}): Promise<Response> {
  return fetch(url, { method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body });
}

/** Returns the parsed response of a GET, or of a POST if there is a body. Rejects unless the status is 2xx. */
export async function ask<T>(url: string, body?: string, headers: HeaderValues = {}): Promise<T> {
  const response = await (body === undefined ? fetch(url, { headers }) : post(url, body, headers));
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return (await response.json()) as T;
}

/** Rejects unless the relay accepts the ops. */
export async function push(relay: string, stream: string, ops: readonly Op[]): Promise<void> {
  await ask(`${relay}/streams/${stream}/ops`, encodePush(ops));
}

/** As a client that knows only the protocol, and reads numbers as doubles. */
export async function pullAll(relay: string, stream: string, since = 0) {
  const ops: { op_id: string; value: string; lamport: number }[] = [];
  for (let cursor = since; ;) {
    const page = await ask<{ ops: typeof ops; next: number }>(`${relay}/streams/${stream}/ops?since=${cursor}`);
    if (page.next === cursor) return { ops, cursor };
    ops.push(...page.ops);
    cursor = page.next;
  }
}
