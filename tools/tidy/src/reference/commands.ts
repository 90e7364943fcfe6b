import type { Blocks } from './markdown.ts';

export const COMMANDS_PAGE = 'docs/commands.md';

/** The lines of `tidemark NAME --help`, and those of each `tidemark NAME SUBCOMMAND --help`. */
export interface CommandHelp {
  readonly name: string;
  readonly lines: readonly string[];
  readonly subcommands: readonly (readonly string[])[];
}

const COMMON_OPTION = /^ {2}--(json|help|context|relay|ingest|fold|token-file) /;
/** The page has one table of exit codes. */
const EXIT_CODES = /^Exit codes: /;

const squeezed = (line: string): string => line.replace(/ +/g, ' ');

/** Every command has options, so its usage need not say so. */
const withoutOptions = (usage: string): string => usage.replace(/ \[options\]$/, '');

/** The help of every command. Common options stand once, and a subcommand has only what its command does not say. */
export function commandBlocks(commands: readonly CommandHelp[]): Blocks {
  const common = commonOptions(commands.flatMap(({ lines }) => lines));
  const isCommon = (line: string) =>
    EXIT_CODES.test(line) || common.some((option) => squeezed(option) === squeezed(line));
  const sections = commands.map(({ name, lines, subcommands }) => {
    // Options and notes. A list of examples stays whole, with its heading.
    const said = new Set(lines.filter((line) => /^( {2}--|(?!Examples?:$)\S)/.test(line)).map(squeezed));
    const additions = subcommands.flatMap(([usage = '', , , ...rest]) => {
      const own = rest.filter((line) => !said.has(squeezed(line)) && !isCommon(line));
      return own.some((line) => line !== '') ? [fenced([withoutOptions(usage), '', ...own])] : [];
    });
    const [usage = '', ...rest] = lines.filter((line) => !isCommon(line));
    return [`## tidemark ${name}`, fenced([withoutOptions(usage), ...rest]), ...additions].join('\n\n');
  });
  const width = Math.max(...common.map((line) => partsOf(line)[0].length));
  return {
    index: commands.map(({ name }) => `[${name}](#tidemark-${name})`).join(',\n'),
    options: fenced(common.map(partsOf).map(([option, text]) => `  ${option.padEnd(width)}  ${text}`)),
    commands: sections.join('\n\n'),
  };
}

/** The first line of each common option. A command that describes one differently keeps its own line. */
function commonOptions(lines: readonly string[]): string[] {
  const byOption = Map.groupBy(lines, (line) => COMMON_OPTION.exec(line)?.[1]);
  return [...byOption].flatMap(([option, [first = '']]) => (option === undefined ? [] : [first]));
}

function partsOf(line: string): [option: string, text: string] {
  const [option = '', ...text] = line.trim().split(/ {2,}/);
  return [option, text.join(' ')];
}

function fenced(lines: readonly string[]): string {
  const text = lines.join('\n').replace(/\n{3,}/g, '\n\n');
  return `\`\`\`text\n${text.trimEnd()}\n\`\`\``;
}
