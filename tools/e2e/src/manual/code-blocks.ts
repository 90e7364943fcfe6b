import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { root } from '../testing/root.ts';

export interface CodeBlock {
  readonly page: string;
  /** The number of the line that opens the block. */
  readonly line: number;
  readonly code: string;
}

export const readPage = (page: string): string => readFileSync(path.join(root, page), 'utf8');

/** The pages for users. */
export const guides = (): string[] =>
  globSync(['README.md', 'docs/**/*.md'], { cwd: root, exclude: ['docs/internals/**', '**/node_modules/**'] });

export function blocksOf(page: string, language: string): CodeBlock[] {
  const text = readPage(page);
  const blocks = text.matchAll(new RegExp(`^ *\`\`\`${language}\\b.*\\n([^]*?)^ *\`\`\``, 'gm'));
  return Array.from(blocks, ({ 1: code, index }) => ({
    page,
    line: text.slice(0, index).split('\n').length,
    code: code!,
  }));
}
