import { Fault, OP_EXTRA_MEMBERS_MAX, PUSH_EXTRA_MEMBERS_MAX, PUSH_OPS_MAX } from '@tidemark/kernel';
import { decodeUtf8 } from './json-read.ts';
import { JsonScanner, OPEN_BRACE, OPEN_BRACKET, QUOTE } from './json-scanner.ts';
import { compactJson } from './json-write.ts';
import { type ExtraMember, extraText } from './op-extra.ts';
import { type OpFieldKind, type Op, OP_FIELDS, type OpField, parseInt64 } from './op.ts';
import { usualPage, usualPush } from './usual-ops.ts';

/**
 * The ops of a push body. Faults, the first that applies: 'malformed' (400) when the body is not JSON, 'too_large'
 * (413) for more than PUSH_OPS_MAX ops, then whichever comes first in the body: 'invalid' (422) for a wrong shape,
 * 'too_large' for more than PUSH_EXTRA_MEMBERS_MAX unknown fields in total, which fit when fewer ops are pushed at
 * once.
 */
export function decodePush(body: Uint8Array): Op[] {
  const text = decodeUtf8(body);
  const usual = usualPush(text);
  if (usual !== null) return usual;
  const scan = new JsonScanner(text);
  const push = new PushReader(scan);
  push.read();
  scan.end();
  return push.result();
}

class PushReader {
  readonly #scan: JsonScanner;
  readonly #ops: Op[] = [];
  #count = 0;
  #given = false;
  #extraLeft = PUSH_EXTRA_MEMBERS_MAX;
  #problem: string | null = null;

  constructor(scan: JsonScanner) {
    this.#scan = scan;
  }

  read(): void {
    const scan = this.#scan;
    if (scan.peek() !== OPEN_BRACE) return this.#skipWrong('expected an object');
    for (let more = scan.enter(OPEN_BRACE); more; more = scan.more(OPEN_BRACE)) {
      if (scan.key() === 'ops') this.#readOps();
      else scan.skip();
    }
    if (!this.#given) this.#note('ops: missing');
  }

  result(): Op[] {
    if (this.#count > PUSH_OPS_MAX)
      throw new Fault('too_large', `ops: ${this.#count} ops, but at most ${PUSH_OPS_MAX} are allowed`);
    if (this.#extraLeft < 0)
      throw new Fault('too_large', `ops: more than ${PUSH_EXTRA_MEMBERS_MAX} unknown fields in total`);
    if (this.#problem !== null) throw new Fault('invalid', this.#problem);
    return this.#ops;
  }

  #readOps(): void {
    const scan = this.#scan;
    if (this.#given) this.#note('ops: given twice');
    this.#given = true;
    if (scan.peek() !== OPEN_BRACKET) return this.#skipWrong('ops: expected an array');
    for (let more = scan.enter(OPEN_BRACKET); more; more = scan.more(OPEN_BRACKET)) {
      this.#count++;
      // After the first problem, or with too many ops or members, the rest is only checked to be JSON.
      if (this.#problem !== null || this.#extraLeft < 0 || this.#count > PUSH_OPS_MAX) scan.skip();
      else if (scan.peek() === OPEN_BRACE) this.#readOp();
      else this.#skipWrong(`ops[${this.#count - 1}]: expected an object`);
    }
  }

  #readOp(): void {
    const draft = new OpDraft(this.#scan, OP_EXTRA_MEMBERS_MAX);
    for (let more = this.#scan.enter(OPEN_BRACE); more; more = this.#scan.more(OPEN_BRACE)) draft.readMember();
    this.#extraLeft -= draft.extraCount;
    if (this.#extraLeft < 0) return;
    const problem = draft.problem();
    if (problem === null) this.#ops.push(draft.op());
    else this.#note(`ops[${this.#count - 1}]${problem}`);
  }

  #skipWrong(problem: string): void {
    this.#note(problem);
    this.#scan.skip();
  }

  #note(problem: string): void {
    this.#problem ??= problem;
  }
}

/** The answer to a pull. */
export interface OpPage {
  readonly ops: readonly Op[];
  readonly next: bigint;
}

/**
 * The inverse of encodePage: lossless, for any number of ops. Unknown members are ignored. Faults: 'malformed' when the
 * body is not JSON, 'invalid' when it is not a page.
 */
export function decodePage(body: Uint8Array): OpPage {
  const text = decodeUtf8(body);
  const usual = usualPage(text);
  if (usual !== null) return usual;
  const scan = new JsonScanner(text);
  let ops: Op[] | undefined;
  let next: bigint | null = null;
  demand(scan, OPEN_BRACE, 'a page must be an object');
  for (let more = scan.enter(OPEN_BRACE); more; more = scan.more(OPEN_BRACE)) {
    const key = scan.key();
    if (key === 'ops') ops = readOps(scan);
    else if (key === 'next') next = parseInt64(scan.source());
    else scan.skip();
  }
  scan.end();
  if (ops === undefined || next === null) throw new Fault('invalid', 'a page must have `ops` and a 64-bit `next`');
  return { ops, next };
}

function readOps(scan: JsonScanner): Op[] {
  const ops: Op[] = [];
  demand(scan, OPEN_BRACKET, 'ops: expected an array');
  for (let more = scan.enter(OPEN_BRACKET); more; more = scan.more(OPEN_BRACKET)) ops.push(readOp(scan, ops.length));
  return ops;
}

function readOp(scan: JsonScanner, index: number): Op {
  const draft = new OpDraft(scan);
  demand(scan, OPEN_BRACE, `ops[${index}]: expected an object`);
  for (let more = scan.enter(OPEN_BRACE); more; more = scan.more(OPEN_BRACE)) draft.readMember();
  const problem = draft.problem();
  if (problem !== null) throw new Fault('invalid', `ops[${index}]${problem}`);
  return draft.op();
}

/** Invalid JSON is reported as such before a wrong shape is. */
function demand(scan: JsonScanner, open: number, problem: string): void {
  if (scan.peek() === open) return;
  scan.skip();
  throw new Fault('invalid', problem);
}

const NAMES = OP_FIELDS.map(({ name }) => name);
const PLACES = new Map(NAMES.map((name, place) => [name, place]));
const REQUIRED = OP_FIELDS.reduce((bits, { required }, place) => bits | (required ? 1 << place : 0), 0);

type FieldValue = string | bigint | number | null;

/** One op while its members are read, in any order. Invalid members are skipped, and the first problem is kept. */
class OpDraft {
  readonly #scan: JsonScanner;
  /** The values by position in OP_FIELDS. They start as the defaults of fields that are not sent. */
  readonly #values: FieldValue[] = [0, '', 0n, 0n, 'task', '', '', '', '', null, '', ''];
  readonly #extra: ExtraMember[] = [];
  readonly #extraMax: number;
  /** One bit for each field that was read. */
  #given = 0;
  /** Position of the field that usually comes next. */
  #expected = 0;
  #problem: string | null = null;

  /** More than `extraMax` unknown fields are a problem; those beyond are only skipped. */
  constructor(scan: JsonScanner, extraMax = Infinity) {
    this.#scan = scan;
    this.#extraMax = extraMax;
  }

  readMember(): void {
    const place = this.#readKey();
    if (place === null) return;
    const bit = 1 << place;
    if ((this.#given & bit) !== 0) this.#note(place, 'given twice');
    this.#given |= bit;
    this.#values[place] = this.#value(place);
  }

  /** The position of the next member's field; null after an unknown field, which is read as a whole. */
  #readKey(): number | null {
    const scan = this.#scan;
    scan.peek();
    const start = scan.at;
    const blanks = scan.blanks;
    const key = scan.key();
    const place = this.#memberIndex(key);
    if (place !== undefined) return place;
    scan.skip();
    this.#keep(key, scan.text.slice(start, scan.at), scan.blanks === blanks);
    return null;
  }

  #keep(key: string, source: string, compact: boolean): void {
    if (this.#extra.length < this.#extraMax) this.#extra.push({ key, text: compact ? source : compactJson(source) });
    else this.#problem ??= `: more than ${this.#extraMax} unknown fields`;
  }

  /** Members nearly always come in order, and a comparison is cheaper than a hash lookup. */
  #memberIndex(key: string): number | undefined {
    let place = this.#expected;
    if (key !== NAMES[place] && key !== NAMES[++place]) return PLACES.get(key);
    this.#expected = place + 1;
    return place;
  }

  /** Unknown members that were kept; repeated ones count. */
  get extraCount(): number {
    return this.#extra.length;
  }

  /** What is wrong with the op as `.field: problem`, to append to the op's position; null when it is valid. */
  problem(): string | null {
    const missing = REQUIRED & ~this.#given;
    if (missing !== 0) this.#note(31 - Math.clz32(missing & -missing), 'missing');
    return this.#problem;
  }

  op(): Op {
    const v = this.#values;
    return {
      envelopeVersion: v[0] as number,
      opId: v[1] as string,
      lamport: v[2] as bigint,
      site: v[3] as bigint,
      domain: v[4] as string,
      targetKind: v[5] as string,
      targetId: v[6] as string,
      field: v[7] as string,
      opType: v[8] as string,
      value: v[9] as string | null,
      author: v[10] as string,
      wallClock: v[11] as string,
      extra: extraText(this.#extra),
    };
  }

  #value(place: number): FieldValue {
    const kind = (OP_FIELDS[place] as OpField).kind;
    if (isText(kind) && this.#scan.peek() === QUOTE) return this.#scan.string();
    const value = fieldValue(kind, this.#scan.source());
    if (value === undefined) this.#note(place, `expected ${EXPECTED[kind]}`);
    return value ?? null;
  }

  #note(place: number, problem: string): void {
    this.#problem ??= `.${OP_FIELDS[place]?.name}: ${problem}`;
  }
}

const EXPECTED: Record<OpFieldKind, string> = {
  version: 'an integer from 0 to 65535',
  integer: 'a signed 64-bit integer',
  text: 'a string',
  'text or null': 'a string or null',
};

function isText(kind: OpFieldKind): boolean {
  return kind === 'text' || kind === 'text or null';
}

/** The value of a token that is not a string; undefined when the field does not allow it. */
function fieldValue(kind: OpFieldKind, token: string): FieldValue | undefined {
  if (kind === 'integer') return parseInt64(token) ?? undefined;
  if (kind === 'version')
    return /^(?:0|[1-9][0-9]{0,4})$/.test(token) && Number(token) <= 65535 ? Number(token) : undefined;
  return kind === 'text or null' && token === 'null' ? null : undefined;
}
