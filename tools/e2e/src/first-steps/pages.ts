import { globSync } from 'node:fs';
import { CONTAINER_GUIDES, stepsOfPage } from '@tidemark/tools-services';
import { root } from '../testing/root.ts';

/** The pages whose first steps run in the gate, which has little time. All others run in the release check. */
export const IN_THE_GATE: readonly string[] = ['README.md', 'docs/senders.md', 'docs/operating/repair.md'];

/** Their first steps need an engine or a cluster, so `npm run test:compose` and `npm run test:kubernetes` run them. */
export const IN_CONTAINERS: readonly string[] = Object.values(CONTAINER_GUIDES);

/** Pages beside the guides that are for reading or for looking up, and have no steps to follow. */
export const NOT_GUIDES: readonly string[] = [
  ...['README', 'commands', 'errors', 'extending', 'glossary', 'guarantees', 'meter', 'reducers', 'when-to-use'].map(
    (name) => `docs/${name}.md`,
  ),
  ...[
    'alerts',
    'configuration',
    'high-availability',
    'known-limits',
    'metrics',
    'overload',
    'performance',
    'sizing',
  ].map((name) => `docs/operating/${name}.md`),
];

const pagesLike = (...patterns: string[]): string[] => globSync(patterns, { cwd: root }).sort();

/** The pages in the places of guides. A new one counts as a guide until `NOT_GUIDES` names it. */
export const guidesAndOthers = (): string[] =>
  pagesLike('README.md', 'docker/README.md', 'docs/*.md', 'docs/operating/*.md');

export const pagesWithSteps = (): string[] =>
  pagesLike('*.md', 'docker/**/*.md', 'docs/**/*.md').filter((page) => stepsOfPage(root, page).length > 0);
