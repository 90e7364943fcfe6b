import { LAST_RELEASE, type Release } from '@tidemark/tools-services';

/** What the replicas share: a store for each part, or one Postgres for all. */
export type Stores = 'mixed' | 'postgres';

export const usage = `npm run test:compose [-- options]     the three images on their real parts, with replicas killed under load

  --postgres        everything in one Postgres, instead of DynamoDB, NATS and Postgres
  --release COMMIT  one replica of each app runs the previous release (${LAST_RELEASE}); default: none does
  --events N        events and ops that must be accepted; default 3000
  --minutes N       time for all of it after the images are built; default 15
  --guide           instead of all this, run the first steps of docker/README.md
  --example         instead of all this, run the example project of docs/test-your-application.md
  --help            this text

Needs a Docker engine. Where none answers, TIDEMARK_COMPOSE_TEST=1 starts one here (Debian, as root), with stand-ins for
the base images that it cannot pull; both are kept in TIDEMARK_CACHE (~/.cache/tidemark) for the next time.

Exit code: 0 it holds, 1 it does not, 2 skipped for want of an engine, 130 stopped by a signal.
Everything that was started is removed in every case.`;

export interface Arguments {
  readonly help: boolean;
  readonly guide: boolean;
  readonly example: boolean;
  readonly stores: Stores;
  /** What one replica of each app runs. Null means this build, like the other. */
  readonly release: Release | null;
  readonly events: number;
  readonly minutes: number;
}

/** The arguments, or what is wrong with them. */
export function readArguments(values: Readonly<Record<string, string | boolean | undefined>>): Arguments | string {
  for (const name of ['guide', 'example'])
    if (values[name] === true && Object.keys(values).length > 1) return `--${name}: takes no other option`;
  const events = integer(values['events'], 3000, { min: 100, max: 1_000_000 });
  if (events === null) return '--events: expected a whole number from 100 to 1000000';
  const minutes = integer(values['minutes'], 15, { min: 1, max: 600 });
  if (minutes === null) return '--minutes: expected a whole number from 1 to 600';
  const release = values['release'] ?? null;
  if (release !== null && release !== LAST_RELEASE)
    return `--release: expected ${LAST_RELEASE}, the only release that can run beside this build`;
  const stores = values['postgres'] === true ? 'postgres' : 'mixed';
  return {
    help: values['help'] === true,
    guide: values['guide'] === true,
    example: values['example'] === true,
    stores,
    release,
    events,
    minutes,
  };
}

function integer(
  given: string | boolean | undefined,
  otherwise: number,
  { min, max }: { min: number; max: number },
): number | null {
  if (given === undefined) return otherwise;
  if (typeof given !== 'string' || !/^\d+$/.test(given)) return null;
  const value = Number(given);
  return value >= min && value <= max ? value : null;
}

export const hasPartitions = ({ stores }: Arguments): boolean => stores === 'mixed';
