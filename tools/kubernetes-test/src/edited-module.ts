import { replaced } from './cluster.ts';
import type { Fault } from './faults.ts';
import type { Installation } from './installation.ts';
import { moduleText } from './state-reader.ts';

const [FIRST, EDITED] = [31, 37];

/** The rules that a reader must see, each once and in this order. */
export const RULES_SHOWN: readonly number[] = [FIRST, EDITED, FIRST];

const valuesOf = (rule: number): string[] => [
  String.raw`tenants.0/tables/events\.json.ordered=false`,
  `files.FOLD_REDUCERS.configMap=projections-${rule}`,
  'files.FOLD_REDUCERS.key=projections.mjs',
];

/** Gives each version of the module its own ConfigMap, as the manual says. */
export async function installWithModule(system: Installation, tag: string): Promise<void> {
  for (const rule of [FIRST, EDITED]) {
    const file = `--from-literal=projections.mjs=${moduleText(rule)}`;
    await system.cluster.kubectl('create', 'configmap', `projections-${rule}`, file);
  }
  await system.install(tag, ...valuesOf(FIRST));
}

export const editAndRollBack = (tag: string): Fault[] => [
  {
    name: 'helm upgrade to an edited module',
    mayFail: 'none',
    run: (_, system) => system.install(tag, ...valuesOf(EDITED)),
  },
  { name: 'helm rollback', mayFail: 'none', run: (cluster, system) => replaced(cluster, () => system.rollBack()) },
];
