import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import { type Printed, printedBy } from './printed.ts';

/** By the end of the path. Responses are sent in turn, and the last one repeats. */
export type Routes = Record<string, HttpResponse[]>;

export async function query(options: string, routes: Routes): Promise<Printed & { seen: string[] }> {
  const seen: string[] = [];
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url = '' }) => {
    if (url.startsWith('/v1/queues/')) return bodyOf({ identity: null, end: 0 });
    seen.push(url.replace(/^\/v1\/(streams\/0.calls\/)?/, ''));
    const [, left = []] = Object.entries(routes).find(([end]) => url.split('?')[0]!.endsWith(end)) ?? [];
    return (left.length > 1 ? left.shift() : left[0]) ?? { status: 404, body: '{"error":"none"}' };
  });
  const line = `query calls usage --fold ${server.url} --relay ${server.url} --ingest ${server.url} ${options}`;
  return { ...(await printedBy(line.trim().split(' ')).finally(() => server.close())), seen };
}

export const bodyOf = (value: object) => json(JSON.stringify(value));
export const intakeOf = (more = {}) =>
  bodyOf({ has_rejects: false, former_dead_letters: 0, queue_losses: [], restores: [], ...more });
