import { quoted } from '@tidemark/wire/checks';

/** Quotes an argument of a printed command, unless a shell would pass it on as it is. */
export const shellWord = (text: string): string => (/^[\w./-][\w.,:/=+%@-]*$/.test(text) ? text : quoted(text));

/** The words for an option. A value that begins with a dash must follow an equals sign. */
export const shellOption = (name: string, value: string): string =>
  `--${name}${value.startsWith('-') ? '=' : ' '}${shellWord(value)}`;
