// A restore can join an older database with a newer archive, in which the people's events have their stand-ins.
import { isStandIn } from '@tidemark/wire/forget';
import type { StreamEnds } from '@tidemark/wire/responses';
import { streamRoute } from '../kit/api.ts';
import type { ForgetJob } from './job.ts';
import type { People } from './people.ts';
import { isReplaced } from './request.ts';
import type { ForgetSource } from './sources.ts';

/** Restored views can have a person whose ops have their stand-ins. */
export async function wasRestored({ relay, stream }: ForgetJob): Promise<boolean> {
  const { bases = [] } = await relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
  return bases.length > 0;
}

/** Names the restored copies that only the old values would show, if the archive may have kept those replaced. */
export async function describeRestoredCopies(
  job: ForgetJob,
  { sources, people }: { readonly sources: readonly ForgetSource[]; readonly people: People },
): Promise<string[]> {
  const { request, entity } = job;
  const hasStandIns = people.matches.some(({ values }) => values.some(({ text }) => isStandIn(text)));
  if ((!hasStandIns && people.all.length === request.ids.size) || !(await wasRestored(job))) return [];
  const places = sources.filter(({ role }) => role === 'emitted').map(({ stream }) => `the records of ${stream}`);
  if (entity !== null && isReplaced(request, entity.path))
    places.push('pushed ops, such as the deletion of a document');
  return places.map((place) => `${place}, if restored with values that the archive no longer has: see tidemark pull`);
}
