import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { root } from '../testing/root.ts';
import { type Step, stepsOf } from './steps.ts';

/** The pages whose first steps run in the gate, which has little time. All others run in the release check. */
export const IN_THE_GATE: readonly string[] = ['README.md', 'docs/senders.md'];

/** Guides whose first steps cannot run in a plain shell, each with the reason and the test that covers its subject. */
export const TESTED_ELSEWHERE: Readonly<Record<string, { readonly needs: string; readonly test: string }>> = {
  'docker/README.md': { needs: 'a Docker engine', test: 'tools/launcher/test-compose.mjs' },
  'docs/operating/kubernetes.md': { needs: 'a cluster', test: 'tools/launcher/test-kubernetes.mjs' },
};

/** Pages beside the guides that are for reading or for looking up, and have no steps to follow. */
export const NOT_GUIDES: readonly string[] = [
  ...['README', 'commands', 'errors', 'glossary', 'guarantees', 'reducers', 'when-to-use'].map(
    (name) => `docs/${name}.md`,
  ),
  ...['alerts', 'configuration', 'known-limits', 'metrics', 'performance', 'sizing'].map(
    (name) => `docs/operating/${name}.md`,
  ),
];

const pagesLike = (...patterns: string[]): string[] => globSync(patterns, { cwd: root }).sort();

/** The pages in the places of guides. A new one counts as a guide until one of the lists above names it. */
export const guidesAndOthers = (): string[] =>
  pagesLike('README.md', 'docker/README.md', 'docs/*.md', 'docs/operating/*.md');

export const pagesWithSteps = (): string[] =>
  pagesLike('*.md', 'docker/**/*.md', 'docs/**/*.md').filter((page) => stepsOfPage(page).length > 0);

export function stepsOfPage(page: string): Step[] {
  try {
    return stepsOf(readFileSync(path.join(root, page), 'utf8'));
  } catch (cause) {
    throw new Error(`${page}: ${(cause as Error).message}`, { cause });
  }
}
