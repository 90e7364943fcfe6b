const exact = JSON as typeof JSON & { rawJSON(text: string): unknown; isRawJSON(value: unknown): boolean };

/** Older browsers would round 64-bit integers. */
export const hasExactJson = 'rawJSON' in JSON;

/** Integers become bigints, and other numbers keep their digits for jsonText. Undefined if the text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text, (_name, value: unknown, { source = '' }: { source?: string } = {}) => {
      if (typeof value !== 'number') return value;
      return /^(0|-?[1-9]\d{0,19})$/.test(source) ? BigInt(source) : exact.rawJSON(source);
    });
  } catch {
    return undefined;
  }
}

export const jsonText = (value: unknown, indent = 0): string =>
  JSON.stringify(
    value,
    (_name, member: unknown) => (typeof member === 'bigint' ? exact.rawJSON(`${member}`) : member),
    indent,
  );

export const plainText = (value: unknown): string => (typeof value === 'string' ? value : jsonText(value));

/** Returns the JSON type of a value from `parseJson`. */
export function typeOf(value: unknown): 'null' | 'boolean' | 'number' | 'string' | 'array' | 'object' {
  if (value === null || value === undefined) return 'null';
  if (typeof value === 'bigint' || exact.isRawJSON(value)) return 'number';
  return Array.isArray(value) ? 'array' : (typeof value as 'boolean' | 'string' | 'object');
}

/** Returns the members of an object or array. Other values have none. */
export const membersOf = (value: unknown): [string, unknown][] =>
  ['object', 'array'].includes(typeOf(value)) ? Object.entries(value as object) : [];

/** Writes control characters, and those that reorder text, as escapes. Line feeds stay. */
export const visible = (text: string): string =>
  text.replace(/[^\P{Cc}\n]|\p{Bidi_Control}/gu, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);

export const count = (value: bigint | number | undefined): string => value?.toLocaleString('en-US') ?? '–';

export const counted = (value: bigint | number, noun: string): string =>
  `${count(value)} ${noun}${`${value}` === '1' ? '' : 's'}`;

export const rate = (perSecond: number | null | undefined): string =>
  perSecond?.toLocaleString('en-US', { maximumFractionDigits: perSecond < 10 ? 1 : 0 }) ?? '–';

export const percent = (part: bigint, all: bigint): string =>
  all === 0n ? '–' : `${Number((1000n * part + all / 2n) / all) / 10}%`;

export function bytes(value: bigint): string {
  const step = Math.min(4, Math.floor((value.toString(2).length - 1) / 10));
  return `${rate(Number(value) / 1024 ** step)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][step]}`;
}

const UNITS = [
  [86_400_000n, 'd'],
  [3_600_000n, 'h'],
  [60_000n, 'min'],
  [1000n, 's'],
] as const;

export function duration(ms: bigint): string {
  const [size, unit] = UNITS.find(([unitMs]) => ms >= 2n * unitMs) ?? [1n, 'ms'];
  return `${ms / size} ${unit}`;
}

/** A time in RFC 3339 and UTC loses its fraction of a second. Any other text stays as it is. */
export const moment = (time: string): string => time.replace(/^([\d-]{10})T([\d:]{8})(\.\d+)?Z$/, '$1 $2 UTC');

export const sum = <Item>(items: readonly Item[], of: (item: Item) => bigint): bigint =>
  items.reduce((total, item) => total + of(item), 0n);
