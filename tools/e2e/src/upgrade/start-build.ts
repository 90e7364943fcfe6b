import type { ServiceName } from '../testing/launcher.ts';
import { closedAfterTest } from '../testing/lifetime-places.ts';
import { ServiceProcess } from '../testing/service-process.ts';

/** Rejects with the last words of a service that does not start. */
export async function start(build: string, name: ServiceName, settings: NodeJS.ProcessEnv) {
  const address = { [`${name.replace('-worker', '').toUpperCase()}_ADDR`]: '127.0.0.1:0' };
  const service = new ServiceProcess(name, { ...settings, ...address }, [], build);
  closedAfterTest({ close: () => service.destroy() });
  const { url } = await service.listening();
  const ask = async (route: string, request?: RequestInit) => (await fetch(url + route, request)).text();
  const idsIn = async (stream: string) =>
    (JSON.parse(await ask(`/streams/${stream}/ops`)) as { ops: { target_id: string }[] }).ops.map((op) => op.target_id);
  return { service, url, ask, idsIn };
}
