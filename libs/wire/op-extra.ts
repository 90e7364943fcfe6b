import { compareUtf8, Fault } from '@tidemark/kernel';
import { JsonObject, readJson } from './json-read.ts';
import { JsonScanner, OPEN_BRACE } from './json-scanner.ts';
import { compactJson } from './json-write.ts';
import { type Op, OP_FIELDS } from './op.ts';

/** An unknown top-level member of an op. */
export interface ExtraMember {
  readonly key: string;
  /** `"key":value` as compact source text. */
  readonly text: string;
}

/**
 * The stored form of an op's unknown fields: the text of a compact JSON object with keys in UTF-8 order; a repeated
 * key has its last value. Values keep their source text: no number is rounded, no escape rewritten, no nested member
 * reordered.
 */
export function extraText(members: readonly ExtraMember[]): string {
  const ordered = members.every(({ key }, i) => i === 0 || compareUtf8((members[i - 1] as ExtraMember).key, key) < 0);
  return `{${(ordered ? members : sorted(members)).map(({ text }) => text).join(',')}}`;
}

function sorted(members: readonly ExtraMember[]): ExtraMember[] {
  const lastByKey = new Map(members.map((member) => [member.key, member]));
  return [...lastByKey.values()].sort((a, b) => compareUtf8(a.key, b.key));
}

/**
 * The stored extra as members to append to an op's text: nothing, or `,"key":value...`. Throws `corrupt` when the
 * stored text is not a JSON object or contains one of the op's own fields: a truncated or ambiguous op is never served.
 */
export function extraMembers(extra: string): string {
  if (extra === '{}') return '';
  const shadowed = shadowedField(extra);
  if (shadowed !== undefined) throw corrupt(`contain the field ${shadowed}`);
  const compact = compactJson(extra);
  return compact === '{}' ? '' : `,${compact.slice(1, -1)}`;
}

const FIELD_NAMES: ReadonlySet<string> = new Set(OP_FIELDS.map(({ name }) => name));

/** The first of the op's own fields in the object. Throws `corrupt` when it is not a JSON object. */
function shadowedField(extra: string): string | undefined {
  let shadowed: string | undefined;
  try {
    const scan = new JsonScanner(extra);
    for (let more = scan.enter(OPEN_BRACE); more; more = scan.more(OPEN_BRACE)) {
      const key = scan.key();
      if (FIELD_NAMES.has(key)) shadowed ??= key;
      scan.skip();
    }
    scan.end();
  } catch (thrown) {
    throw corrupt('are not a JSON object', thrown);
  }
  return shadowed;
}

function corrupt(why: string, cause?: unknown): Fault {
  return new Fault('corrupt', `the stored unknown fields of the op (extra) ${why}`, { cause });
}

/** The only accepted form. It is ASCII and needs no escapes in JSON. */
const TRACEPARENT = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/;

export function isTraceparent(text: string): boolean {
  return TRACEPARENT.test(text);
}

/** The `extra` of an op that continues this trace, or `{}`. */
export function tracedExtra(traceparent: string | undefined): string {
  return traceparent === undefined ? '{}' : `{"traceparent":"${traceparent}"}`;
}

/**
 * The trace that the op continues: its member `traceparent`; null when that is missing or has another form. Never
 * throws.
 */
export function opTraceparent({ extra }: Op): string | null {
  if (!extra.includes('"traceparent"')) return null;
  try {
    const object = readJson(extra);
    const value = object instanceof JsonObject ? object.members.get('traceparent') : null;
    return typeof value === 'string' && isTraceparent(value) ? value : null;
  } catch {
    // A corrupt extra is reported where it is needed.
    return null;
  }
}

/** The distinct traces that the ops continue. */
export function traceparentsOf(ops: Iterable<Op>): string[] {
  const found = new Set<string>();
  for (const op of ops) {
    const traceparent = opTraceparent(op);
    if (traceparent !== null) found.add(traceparent);
  }
  return [...found];
}
