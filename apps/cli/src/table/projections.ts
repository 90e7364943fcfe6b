import { PROJECTION_PREFIX } from '@tidemark/fold/revisions';

/** The kinds of the projections that a stream's watermark names. */
export function projectionsIn({ revisions }: { readonly revisions: object }): string[] {
  const names = Object.keys(revisions).filter((name) => name.startsWith(PROJECTION_PREFIX));
  return names.map((name) => name.slice(PROJECTION_PREFIX.length));
}
