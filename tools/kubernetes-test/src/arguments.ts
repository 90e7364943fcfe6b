import { LAST_RELEASE, type Release } from '@tidemark/tools-services';
import type { Preset } from './installation.ts';

export const usage = `npm run test:kubernetes [-- options]     the chart on the cluster that KUBECONFIG names, with faults under load

  --preset NAME         dev, postgres or aws, or several with commas; default: all, one after the other
  --only PART           guide (its first steps), faults, module (an edit and its rollback, not with dev), or release
                        (updates from a release and back); default: all
  --release COMMIT      the release for these updates: only the previous one, ${LAST_RELEASE}, which is the default
  --updates N           rolling updates of all services among the faults; default 20
  --measure             with postgres, also the CPU and memory for 1,000 events/s
  --load-image COMMAND  gives the cluster an image of the Docker engine, whose name is added: 'kind load docker-image',
                        'minikube image load'. Default: the cluster sees the engine's images
  --help                this text

Needs kubectl, helm and a Docker engine. Where no engine answers, TIDEMARK_COMPOSE_TEST=1 starts one here (Debian, as root).
Use a cluster that is yours alone: its DNS is stopped for a while, and a node is drained.

Exit code: 0 it holds, 1 it does not, 2 skipped for want of a cluster or an engine (1 where CI is set), 130 stopped by a signal.
Everything that was started is removed in every case.`;

export interface Arguments {
  readonly help: boolean;
  readonly presets: readonly Preset[];
  readonly updates: number;
  readonly measure: boolean;
  readonly guide: boolean;
  readonly faults: boolean;
  readonly module: boolean;
  /** The releases from which to update, and to which to go back. */
  readonly releases: readonly Release[];
  readonly loadImage: string | null;
}

const PRESETS: readonly Preset[] = ['dev', 'postgres', 'aws'];
const PARTS = ['guide', 'faults', 'module', 'release'] as const;
/** The parts on which an option has an effect. */
const READ_BY = {
  preset: ['faults', 'module', 'release'],
  release: ['release'],
  updates: ['faults'],
  measure: ['faults'],
};

/** The arguments, or what is wrong with them. */
export function readArguments(values: Readonly<Record<string, string | boolean | undefined>>): Arguments | string {
  const { preset, only, release, updates = 20, measure, 'load-image': loadImage = null, help } = values;
  const presets = chosen(PRESETS, preset);
  if (presets === null) return `--preset: expected one of ${PRESETS.join(', ')}`;
  const parts = chosen(PARTS, only);
  if (parts === null) return `--only: expected one of ${PARTS.join(', ')}`;
  const releases = chosen([LAST_RELEASE], release);
  if (releases === null) return `--release: expected ${LAST_RELEASE}, the only release that can run beside this build`;
  for (const [option, readers] of Object.entries(READ_BY)) {
    if (values[option] !== undefined && !parts.some((part) => readers.includes(part)))
      return `--${option}: has no effect with --only ${parts.join()}`;
  }
  if (measure === true && !presets.includes('postgres')) return '--measure: has no effect without the preset postgres';
  const count = Number(updates);
  if (!Number.isInteger(count) || count < 0 || count > 1000) return '--updates: expected a whole number from 0 to 1000';
  return {
    help: help === true,
    presets,
    updates: count,
    measure: measure === true,
    guide: parts.includes('guide'),
    faults: parts.includes('faults'),
    module: parts.includes('module'),
    releases: parts.includes('release') ? releases : [],
    loadImage: loadImage as string | null,
  };
}

/** Returns the names in a comma-separated list, or all if none is given. Returns null if it names something else. */
function chosen<T extends string>(all: readonly T[], given: string | boolean | undefined): T[] | null {
  const asked: readonly string[] = given === undefined ? all : String(given).split(',');
  const known = all.filter((one) => asked.includes(one));
  return known.length < new Set(asked).size ? null : known;
}
