// What a page of the manual asks its reader to run. docs/internals/testing.md has the convention.
import { readFileSync } from 'node:fs';
import path from 'node:path';

/** The guides whose first steps need an engine or a cluster, by the test that follows them. */
export const CONTAINER_GUIDES = {
  compose: 'docker/README.md',
  example: 'docs/test-your-application.md',
  kubernetes: 'docs/operating/kubernetes.md',
} as const;

/** A block `sh first-steps`, and the lines of the blocks `text output` after it. */
export interface Step {
  /** The line of the page on which the block opens. */
  readonly line: number;
  readonly commands: string;
  readonly output: readonly string[];
}

const BLOCK = /^( *)```(.*)\n([^]*?)^\1```$/gm;

/** Reads the steps of a page below `root`. An error names the page. */
export function stepsOfPage(root: string, page: string): Step[] {
  try {
    return stepsOf(readFileSync(path.join(root, page), 'utf8'));
  } catch (cause) {
    throw new Error(`${page}: ${(cause as Error).message}`, { cause });
  }
}

/** Throws if a block is marked as a step or as output, but would not be run or compared. */
export function stepsOf(page: string): Step[] {
  const steps: (Step & { output: string[] })[] = [];
  let current: (typeof steps)[number] | null = null;
  for (const { 1: indent = '', 2: kind = '', 3: indented = '', index } of page.matchAll(BLOCK)) {
    const line = page.slice(0, index).split('\n').length;
    const text = indented.replaceAll(new RegExp(`^${indent}`, 'gm'), '');
    const lines = text.split('\n').filter((one) => one.trim() !== '');
    if (!/first.?steps|output/.test(kind)) {
      current = null;
    } else if (lines.length === 0) {
      throw new Error(`line ${line}: the block is empty`);
    } else if (kind === 'sh first-steps') {
      current = { line, commands: text, output: [] };
      steps.push(current);
    } else if (kind === 'text output' && current !== null) {
      current.output.push(...lines);
    } else {
      throw new Error(`line ${line}: "${kind}" is neither "sh first-steps" nor "text output" directly after one`);
    }
  }
  return steps;
}

/**
 * The first of the expected lines that was not printed after those before it, or null. A line may be part of a longer
 * one, but does not begin or end inside a word or number. `...` matches any text within a line, and spaces any spaces.
 */
export function missingLine(expected: readonly string[], printed: string): string | null {
  let position = 0;
  for (const line of expected) {
    const pattern = patternOf(line.trim());
    pattern.lastIndex = position;
    if (!pattern.test(printed)) return line;
    position = pattern.lastIndex;
  }
  return null;
}

function patternOf(line: string): RegExp {
  const parts = line.split(/ *\.\.\. */).map((part) => {
    const text = part.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replace(/\s+/g, '[ \\t]+');
    return `${/^\d/.test(part) ? '(?<!\\d)' : ''}${text}${/\d$/.test(part) ? '(?!\\.?\\d)' : ''}`;
  });
  return new RegExp(`${/^\w/.test(line) ? '\\b' : ''}${parts.join('.*?')}${/\w$/.test(line) ? '\\b' : ''}`, 'g');
}
