import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { root } from '@tidemark/tools-compose-test';
import { type Cluster, PORTS, TIDEMARK, replaced } from './cluster.ts';
import type { Fault } from './faults.ts';

const INGEST = `${TIDEMARK},app.kubernetes.io/component=ingest`;
const OPEN_TABLE = path.join(root, 'docker/settings/0/tables/events.json');
/** The load uses tenant `0`. The second tenant lets ingest itself notice the loss. */
const FILES = ['0', 'acme'].flatMap((tenant) => ['--set-file', `tenants.${tenant}/tables/events\\.json=${OPEN_TABLE}`]);
const LOOK_EVERY_MS = 1000;

/** The chart must refuse the upgrade. If it is forced, the new ingest must not replace those that have the tables. */
export const forgottenTables: Fault = {
  name: 'an upgrade that forgets the table files',
  mayFail: 'none',
  async run(cluster, system) {
    await replaced(cluster, () => system.upgrade(...FILES));
    const healthy = await readyIngests(cluster);

    const refusal = await system.upgrade().then(
      () => 'it has succeeded',
      (error: Error) => error.message,
    );
    if (!refusal.includes('removeAllTables')) throw new Error(`the chart was to refuse the upgrade, but ${refusal}`);

    await system.upgrade('--set', 'removeAllTables=true');
    const pod = await untilLost(cluster, healthy);
    const ready = await readyIngests(cluster);
    if (ready.join() !== healthy.join()) throw new Error(`beside ${pod}, not ${healthy} but ${ready} are ready`);

    await replaced(cluster, () => system.upgrade(...FILES));
  },
};

async function readyIngests(cluster: Cluster): Promise<string[]> {
  const pods = await cluster.pods(INGEST);
  return pods.flatMap(({ name, ready }) => (ready ? [name] : [])).sort();
}

/** Resolves to the new pod of ingest, when its `/readyz` says that the tables are lost. */
async function untilLost(cluster: Cluster, healthy: readonly string[]): Promise<string> {
  const ask = `fetch('http://127.0.0.1:${PORTS.ingest}/readyz').then((response) => response.text()).then(console.log)`;
  for (;;) {
    await sleep(LOOK_EVERY_MS);
    const pod = (await cluster.pods(INGEST)).find(({ name }) => !healthy.includes(name));
    if (pod === undefined) continue;
    if (pod.ready) throw new Error(`${pod.name} is ready without its tables`);
    // The request fails until the container runs and listens.
    const body = await cluster.node(pod.name, ask).catch(() => '');
    if (body.includes('TIDEMARK_TABLES_DIR is not set')) return pod.name;
  }
}
