import path from 'node:path';
import type { SourceFile } from '../source.ts';

/** The generated parts of a page, by their names. */
export type Blocks = Readonly<Record<string, string>>;

const BLOCK = /^<!-- generated: (\S+) -->\n[^]*?^<!-- end -->$/gm;

/** Replaces the marked blocks of a page. Throws unless the page has exactly these blocks, so that none is left out. */
export function withBlocks(page: SourceFile, blocks: Blocks): SourceFile {
  const marked = [...page.text.matchAll(BLOCK)].map(([, name]) => name).sort();
  const wanted = Object.keys(blocks).sort();
  if (marked.join() !== wanted.join())
    throw new Error(`${page.path}: has the generated blocks ${marked.join(', ')}, but needs ${wanted.join(', ')}`);
  const block = (_: string, name: string) => `<!-- generated: ${name} -->\n\n${blocks[name]}\n\n<!-- end -->`;
  return { path: page.path, text: page.text.replace(BLOCK, block) };
}

export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [header, header.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n');
}

export const code = (text: string): string => `\`${text}\``;

/** The anchor of a heading, as GitHub creates it. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .trim()
    .replaceAll(' ', '-');
}

const COLUMNS_MAX = 120;

/** Breaks a paragraph into lines, but never within a code span. */
export function wrap(paragraph: string): string {
  const lines: string[] = [];
  for (const word of paragraph.match(/(?:`[^`]*`|\S)+/g) ?? []) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + word.length < COLUMNS_MAX) lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(word);
  }
  return lines.join('\n');
}

const MARKUP = /`[^`]*`|(docs\/[\w/-]+\.md)(#[\w-]+)?|\b([A-Z]+(?:_[A-Z\d]+)+)\b/g;

/** Turns a description from the code into Markdown for `page`: variables become code, and paths of pages links. */
export function prose(description: string, page: string): string {
  return description.replace(MARKUP, (found, target?: string, anchor = '', variable?: string) => {
    if (target === undefined) return variable === undefined ? found : code(variable);
    const title = path.posix.basename(target, '.md');
    return `[${title}](${path.posix.relative(path.posix.dirname(page), target)}${anchor})`;
  });
}
