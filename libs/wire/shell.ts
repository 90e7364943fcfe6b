import { quoted } from './checks/check.ts';

/** Quotes an argument of a printed command, unless a shell would pass it on as it is. */
export const shellWord = (text: string): string => (/^[\w./-][\w.,:/=+%@-]*$/.test(text) ? text : quoted(text));

/** The words for an option. A value that begins with a dash must follow an equals sign. */
export const shellOption = (name: string, value: string): string =>
  `--${name}${value.startsWith('-') ? '=' : ' '}${shellWord(value)}`;

/** A command to paste. Options without a value are left out. */
export function shellCommand(words: readonly string[], options: Readonly<Record<string, string | undefined>>): string {
  const given = Object.entries(options).flatMap(([name, value]) =>
    value === undefined ? [] : shellOption(name, value),
  );
  return ['tidemark', ...words.map(shellWord), ...given].join(' ');
}
