import { type Bench, followGuide } from '@tidemark/tools-compose-test';
import { CONTAINER_GUIDES, findProgram } from '@tidemark/tools-services';
import { Cluster } from './cluster.ts';

/** Runs the first steps of the Kubernetes guide in a namespace of its own. Throws if one of them fails. */
export async function followKubernetesGuide(
  loadImage: string | null,
  bench: Bench,
  signal: AbortSignal,
): Promise<void> {
  const { env } = bench.engine;
  const helm = await findProgram('helm', env);
  if ('kind' in helm) throw new Error(helm.reason);
  const namespace = `tidemark-test-${process.pid}-guide`;
  const cluster = new Cluster(env, namespace, signal);
  const remove = ['delete', 'namespace', namespace, '--ignore-not-found'];
  bench.guardian.hold({ env, undo: [['kubectl', ...remove]] });
  await cluster.kubectl('create', 'namespace', namespace);
  const variables = { HELM_NAMESPACE: namespace, GUIDE_HELM: helm.file, GUIDE_LOAD_IMAGE: loadImage ?? '' };
  await followGuide(CONTAINER_GUIDES.kubernetes, variables, bench, signal);
  await cluster.kubectl(...remove);
}
