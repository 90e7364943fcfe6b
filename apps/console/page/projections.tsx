import type { ProjectionState, ProjectionStates } from '@tidemark/wire/responses';
import { get, path } from './api.ts';
import { streamOf } from './names.ts';
import { type Loading, useLoad } from './state.ts';
import { Badge, Text } from './widgets.tsx';

const EVERY_MS = 5000;

/** A stream's projections. One that is refused, or whose keys have all failed, has no documents, but is among them. */
export const useProjections = (stream: string, everyMs = EVERY_MS): Loading<ProjectionStates> =>
  useLoad(() => get<ProjectionStates>('fold-worker', path`/v1/streams/${stream}/projections`), stream, everyMs);

export const kindsOf = ({ value }: Loading<ProjectionStates>): string[] =>
  value?.projections.map(({ kind }) => kind) ?? [];

export const projectionOf = ({ value }: Loading<ProjectionStates>, kind: string): ProjectionState | undefined =>
  value?.projections.find((projection) => projection.kind === kind);

/** The parameter `failed` for reads of a kind. Without it, a read of states would wait for their rebuild. */
export const failedOf = (projection: ProjectionState | undefined): 'skip' | null => (projection ? 'skip' : null);

/** Links to the states of each projection, and to the records that it emits. */
export function ProjectionLinks(props: { tenant: string; table: string; of: Loading<ProjectionStates> }) {
  const { tenant, table, of: states } = props;
  return (states.value?.projections ?? []).map(({ kind, emits_to: emitted }) => (
    <>
      <a class="button" href={path`#/streams/${streamOf(tenant, table)}/documents/${kind}`}>
        Projection <Text of={kind} />
      </a>
      {emitted && (
        <a class="button" href={path`#/streams/${streamOf(tenant, emitted)}/documents/${emitted}`}>
          Emitted by <Text of={kind} />
        </a>
      )}
    </>
  ));
}

/** Says which projections are refused or being rebuilt, and why. A follower is named after its source. */
export function ProjectionNotices({ of: { value, error } }: { of: Loading<ProjectionStates> }) {
  if (error)
    return (
      <p class="muted">
        The state of projections is not known: <Text of={error.message} />
      </p>
    );
  const troubled = value?.projections.filter(({ state }) => state !== 'current') ?? [];
  const sharesState = (follower: ProjectionState, source: ProjectionState) =>
    follower.from === source.kind && follower.state === source.state;
  const causes = troubled.filter((projection) => !troubled.some((source) => sharesState(projection, source)));
  return causes.map((cause) => {
    const followers = troubled.filter((follower) => sharesState(follower, cause)).map(({ kind }) => kind);
    return (
      <section key={cause.kind} class={`notice ${cause.state === 'refused' ? 'bad' : 'warn'}`} aria-label="Projection">
        <b>
          The projection {cause.kind} is {cause.state === 'refused' ? 'refused' : 'being rebuilt'}
        </b>
        <p>
          <Text of={cause.reason ?? 'Its reads wait until the fold-worker has computed its states.'} max={2000} />
        </p>
        {followers.length > 0 && <p>The same holds for what follows it: {followers.join(', ')}.</p>}
      </section>
    );
  });
}

export function ProjectionBadges({ stream }: { stream: string }) {
  const { value, error } = useProjections(stream, 6 * EVERY_MS);
  if (value === undefined) return error ? <Badge>not known</Badge> : null;
  if (value.projections.length === 0) return <>none</>;
  return <div class="states">{value.projections.map(badgeOf)}</div>;
}

function badgeOf({ kind, state, failed }: ProjectionState) {
  if (state === 'refused') return <Badge tone="bad">{kind} refused</Badge>;
  if (state !== 'current') return <Badge tone="warn">{kind} rebuilding</Badge>;
  return failed ? <Badge tone="bad">{kind} failed</Badge> : <Badge tone="good">{kind}</Badge>;
}
