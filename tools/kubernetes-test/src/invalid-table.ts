import path from 'node:path';
import { root } from '@tidemark/tools-compose-test';
import { AUTHORIZATION } from './client.ts';
import { type Cluster, PORTS, TIDEMARK, replaced, untilHealthy } from './cluster.ts';
import type { Fault } from './faults.ts';

const INGEST = `${TIDEMARK},app.kubernetes.io/component=ingest`;
const OPEN_TABLE = path.join(root, 'docker/settings/0/tables/events.json');
const MISTAKE = '0/tables/orders.json: required_id: unknown field';

/** The table of the load, and the table `orders`. */
const filesWith = (orders: object): string[] => [
  `--set-file=tenants.0/tables/events\\.json=${OPEN_TABLE}`,
  `--set-json=tenants.0/tables/orders\\.json=${JSON.stringify(orders)}`,
];
/** The Secret `tidemark` lacks the key of this sender. */
const SENDER = [
  '--set-json=tenants.0/tables/payments\\.json={"sender":{"format":"standard-webhooks","secret":"missing"}}',
  '--set=senderSecrets=tidemark',
];

/** A typo must fail the upgrade before it reaches the files that new pods mount. A missing secret must not fail it. */
export const invalidTable: Fault = {
  name: 'an upgrade with an invalid table file, and a deleted pod of ingest',
  mayFail: 'none',
  async run(cluster, system) {
    await replaced(cluster, () => system.upgrade(...filesWith({}), ...SENDER));
    const before = await versionsOf(cluster);

    const refusal = await system.upgrade(...filesWith({ required_id: true })).then(
      () => 'it has succeeded',
      (error: Error) => error.message,
    );
    if (!refusal.includes(MISTAKE)) throw new Error(`the upgrade was to fail with "${MISTAKE}", but ${refusal}`);
    const after = await versionsOf(cluster);
    if (after !== before) throw new Error(`the refused upgrade has changed ${before} to ${after}`);

    const successor = await replaceOneIngest(cluster);
    const response = await postOrder(cluster, successor);
    if (response !== '200 {"ok":true}') throw new Error(`${successor} was to accept an order, but said ${response}`);

    await replaced(cluster, () => system.upgrade(...filesWith({ require_id: true })));
    const remains = await cluster.kubectl('get', 'pod,configmap', 'tidemark-check', '--ignore-not-found');
    if (remains !== '') throw new Error(`the corrected upgrade has left objects of the check:\n${remains}`);
  },
};

/** Resolves to a text that changes with the table files and with the spec of any Deployment. */
async function versionsOf(cluster: Cluster): Promise<string> {
  const files = await cluster.kubectl('get', 'configmap/tidemark-tenants', '--output=jsonpath={.data}');
  const generations = '--output=jsonpath={.items[*].metadata.generation}';
  return `${files} ${await cluster.kubectl('get', 'deployments', '--selector', TIDEMARK, generations)}`;
}

/** Deletes a pod of ingest, and resolves to the name of its successor when that is ready. */
async function replaceOneIngest(cluster: Cluster): Promise<string> {
  const oldPods = await cluster.pods(INGEST);
  const deleted = oldPods.slice(0, 1);
  await cluster.kubectl('delete', 'pod', ...deleted.map(({ name }) => name));
  await untilHealthy(cluster);
  const pods = await cluster.pods(INGEST);
  const successor = pods.find(({ name }) => !oldPods.some((pod) => pod.name === name));
  if (successor === undefined) throw new Error('the deleted pod of ingest has no successor');
  return successor.name;
}

/** Posts within the pod, because the Service could choose another one. Resolves to the status and the body. */
function postOrder(cluster: Cluster, pod: string): Promise<string> {
  const headers = { authorization: AUTHORIZATION, 'content-type': 'application/json' };
  const request = JSON.stringify({ method: 'POST', headers, body: '{"event_id":"order-1"}' });
  const script = `fetch('http://127.0.0.1:${PORTS.ingest}/v1/ingest?table=orders', ${request})
    .then(async (response) => console.log('%d %s', response.status, await response.text()))`;
  return cluster.node(pod, script);
}
