import { asFault, Fault, fileText } from '@tidemark/kernel';
import { JsonNumber, JsonObject, readJson } from '@tidemark/wire';

/** A bound that is not set is Infinity. */
export interface RetentionRule {
  /** Stream ids, or prefixes that end with `*`. */
  readonly streams: readonly string[];
  readonly ageMs: number;
  readonly ops: number;
  readonly bytes: number;
  readonly deletes: boolean;
  /** How long the id of a cut op is remembered. */
  readonly idsMs: number;
  readonly snapshot: string | null;
}

/** Returns the first rule that matches the stream. */
export function ruleFor(rules: readonly RetentionRule[], stream: string): RetentionRule | undefined {
  const fits = (pattern: string) =>
    pattern.endsWith('*') ? stream.startsWith(pattern.slice(0, -1)) : stream === pattern;
  return rules.find(({ streams }) => streams.some(fits));
}

/** Whether ops of the stream are ever deleted. A rule without a bound keeps them all. */
export function deletesFrom(rules: readonly RetentionRule[], stream: string): boolean {
  const rule = ruleFor(rules, stream);
  return rule?.deletes === true && Math.min(rule.ageMs, rule.ops, rule.bytes) < Infinity;
}

/**
 * Parses a retention file. Throws `misconfigured` with the position of the first mistake, because a file that deletes
 * data must never be guessed at (LIF-5).
 */
export function parseRules(file: Uint8Array, hasArchive: boolean): RetentionRule[] {
  const { rules } = objectAt('the file', jsonOf(file), ['rules']);
  if (!Array.isArray(rules)) throw mistake('rules', 'must be a list');
  const parsed = rules.map((rule, at) => ruleAt(`rules[${at}]`, rule, hasArchive));
  parsed.forEach(({ streams }, at) => {
    const hidden = streams.find((pattern) => ruleFor(parsed.slice(0, at), pattern));
    if (hidden === undefined) return;
    throw mistake(
      `rules[${at}].streams`,
      `an earlier rule matches all of ${JSON.stringify(hidden)}: put this rule before it`,
    );
  });
  return parsed;
}

function jsonOf(file: Uint8Array): unknown {
  try {
    return readJson(fileText(file));
  } catch (thrown) {
    throw mistake('not JSON', asFault(thrown).message);
  }
}

const DURATION = { example: '30d', units: { s: 1000, h: 3_600_000, d: 86_400_000 } };
const SIZE = { example: '4GiB', units: { KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 } };

function ruleAt(place: string, value: unknown, hasArchive: boolean): RetentionRule {
  const given = objectAt(place, value, ['streams', 'age', 'ops', 'bytes', 'then', 'ids', 'snapshot']);
  const { streams, then = 'archive', snapshot = null } = given;
  const ops = given['ops'] instanceof JsonNumber ? Number(given['ops'].text) : given['ops'];
  if (!Array.isArray(streams) || streams.length === 0 || !streams.every(isPattern))
    throw mistake(`${place}.streams`, 'must be a list of stream ids, each with at most one *, at its end');
  if (ops !== undefined && !(Number.isSafeInteger(ops) && (ops as number) > 0))
    throw mistake(`${place}.ops`, 'must be a whole number above 0');
  if (then !== 'archive' && then !== 'delete') throw mistake(`${place}.then`, 'must be "archive" or "delete"');
  if (snapshot !== null && !(typeof snapshot === 'string' && /^(https?:\/)?\/[!#-;=?-~]{1,2000}$/.test(snapshot)))
    throw mistake(`${place}.snapshot`, 'must be a URL, in ASCII and without spaces');
  const rule = {
    streams,
    snapshot,
    deletes: then === 'delete',
    ops: (ops as number | undefined) ?? Infinity,
    ageMs: amountAt(`${place}.age`, given['age'], DURATION),
    bytes: amountAt(`${place}.bytes`, given['bytes'], SIZE),
    idsMs: amountAt(`${place}.ids`, given['ids'], DURATION),
  };
  if (!rule.deletes && !hasArchive && Math.min(rule.ageMs, rule.ops, rule.bytes) < Infinity)
    throw mistake(place, 'archives ops, but TIDEMARK_ARCHIVE is not set');
  return rule;
}

const isPattern = (value: unknown): value is string => typeof value === 'string' && /^([^*]+\*?|\*)$/.test(value);

/** There is no unit `m`: someone who means months would delete after minutes. */
function amountAt(place: string, value: unknown, { example, units }: typeof DURATION | typeof SIZE): number {
  if (value === undefined) return Infinity;
  const [, count, name] = (typeof value === 'string' && /^([1-9]\d{0,8})(\w+)$/.exec(value)) || [];
  const unit = Object.entries(units).find(([known]) => known === name);
  if (unit !== undefined) return Number(count) * unit[1];
  throw mistake(
    place,
    `must be a whole number above 0 with a unit (${Object.keys(units).join(', ')}), such as "${example}"`,
  );
}

function objectAt(place: string, value: unknown, names: readonly string[]): Record<string, unknown> {
  if (!(value instanceof JsonObject)) throw mistake(place, 'must be an object');
  const [twice] = value.repeated;
  if (twice !== undefined) throw mistake(place, `${JSON.stringify(twice)} is given twice`);
  const unknown = [...value.members.keys()].find((name) => !names.includes(name));
  if (unknown === undefined) return Object.fromEntries(value.members);
  throw mistake(place, `unknown field ${JSON.stringify(unknown)}; valid fields are ${names.join(', ')}`);
}

const mistake = (place: string, what: string) => new Fault('misconfigured', `${place}: ${what}`);
