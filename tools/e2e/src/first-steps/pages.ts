import { globSync } from 'node:fs';
import { CONTAINER_GUIDES, stepsOfPage } from '@tidemark/tools-services';
import { root } from '../testing/root.ts';

/** The pages whose first steps run in the gate, which has little time. All others run in the release check. */
export const IN_THE_GATE: readonly string[] = ['README.md'];

/** Their first steps need an engine or a cluster, so `npm run test:compose` and `npm run test:kubernetes` run them. */
export const IN_CONTAINERS: readonly string[] = Object.values(CONTAINER_GUIDES);

export const pagesWithSteps = (): string[] =>
  globSync(['*.md', 'docker/**/*.md', 'docs/**/*.md'], { cwd: root })
    .sort()
    .filter((page) => stepsOfPage(root, page).length > 0);
