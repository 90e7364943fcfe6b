/** Steps of a pattern after counts such as {2,5} were expanded. */
const STEPS_MAX = 2000;
/** The built-in RegExp is used only if it has to try at most this many ways to match. */
const TRIES_MAX = 100_000;

interface SetStep {
  readonly kind: 'set';
  readonly has: (point: string) => boolean;
}

type Step =
  | SetStep
  | { readonly kind: 'assert'; readonly what: Assertion }
  /** Continues at both steps. */
  | { readonly kind: 'fork'; one: number; other: number }
  | { readonly kind: 'end' };

/**
 * A pattern of a schema, safe against records that are made to block the process: some patterns keep the built-in
 * RegExp busy for years with thirty characters. RegExp is used only where it has few ways to try. Otherwise all ways
 * are followed at the same time, which takes time linear in the text. That does not work for look-around and
 * back-references, so they are refused.
 */
export class Pattern {
  readonly #source: string;
  readonly #own: RegExp;
  readonly #triesOf: (length: number) => number;
  readonly #steps: readonly Step[];

  constructor(source: string) {
    const node = parsePattern(source);
    this.#source = source;
    this.#own = new RegExp(source, 'u');
    this.#triesOf = (length) => length * length * choicesOf(node, length);
    this.#steps = [...stepsOf(node, []), { kind: 'end' }];
  }

  test(text: string): boolean {
    return this.#triesOf(text.length) <= TRIES_MAX ? this.#own.test(text) : follow(this.#steps, text);
  }

  /** The schema engine uses it as the key of the pattern. */
  toString(): string {
    return `/${this.#source}/u`;
  }
}

/**
 * Returns in how many ways RegExp may try to match a text. A repetition of something that has choices itself counts as
 * infinitely many.
 */
function choicesOf(node: PatternNode, length: number): number {
  switch (node.kind) {
    case 'set':
    case 'assert':
      return 1;
    case 'seq':
      return node.parts.reduce((ways, part) => ways * choicesOf(part, length), 1);
    case 'choice':
      return node.arms.reduce((ways, arm) => ways + choicesOf(arm, length), 0);
    case 'repeat': {
      const counts = Math.min(node.max, length) - node.min + 1;
      return choicesOf(node.of, length) === 1
        ? Math.max(1, counts)
        : node.max <= 1
          ? choicesOf(node.of, length) + 1
          : Infinity;
    }
  }
}

/** Appends the steps of a node. Each step continues at the next one. */
function stepsOf(node: PatternNode, steps: Step[]): Step[] {
  if (steps.length > STEPS_MAX) throw new Error(`a pattern of more than ${STEPS_MAX} steps`);
  if (node.kind === 'set') steps.push({ kind: 'set', has: membershipOf(node.source) });
  else if (node.kind === 'assert') steps.push(node);
  else if (node.kind === 'seq') for (const part of node.parts) stepsOf(part, steps);
  else if (node.kind === 'choice') choose(node.arms, steps);
  else repeat(node, steps);
  return steps;
}

function choose([first, ...others]: readonly PatternNode[], steps: Step[]): void {
  if (others.length === 0) return void stepsOf(first!, steps);
  const fork = { kind: 'fork' as const, one: steps.length + 1, other: 0 };
  steps.push(fork);
  stepsOf(first!, steps);
  const over = { kind: 'fork' as const, one: 0, other: 0 };
  steps.push(over);
  fork.other = steps.length;
  choose(others, steps);
  over.one = over.other = steps.length;
}

function repeat({ of, min, max }: Extract<PatternNode, { kind: 'repeat' }>, steps: Step[]): void {
  for (let n = 0; n < min; n++) stepsOf(of, steps);
  const optional = max === Infinity ? 1 : max - min;
  const forks: { kind: 'fork'; one: number; other: number }[] = [];
  for (let n = 0; n < optional; n++) {
    const fork = { kind: 'fork' as const, one: steps.length + 1, other: 0 };
    forks.push(fork);
    steps.push(fork);
    stepsOf(of, steps);
    if (max === Infinity) steps.push({ kind: 'fork', one: steps.indexOf(fork), other: steps.indexOf(fork) });
  }
  for (const fork of forks) fork.other = steps.length;
}

/** Whether a code point matches, according to RegExp. Results for ASCII are remembered. */
function membershipOf(source: string): (point: string) => boolean {
  const own = new RegExp(`^(?:${source})$`, 'u');
  const ascii: (boolean | undefined)[] = [];
  return (point) => {
    const code = point.charCodeAt(0);
    return code < 128 ? (ascii[code] ??= own.test(point)) : own.test(point);
  };
}

/** Follows all ways through the steps at the same time. Each step is visited at most once per code point. */
function follow(steps: readonly Step[], text: string): boolean {
  const seen = new Int32Array(steps.length).fill(-1);
  let before = '';
  let arrived: number[] = [];
  for (let at = 0; ;) {
    const point = at < text.length ? String.fromCodePoint(text.codePointAt(at)!) : '';
    const waiting: number[] = [];
    // A match can begin at any position.
    for (const open = [0, ...arrived]; open.length > 0;) {
      const step = open.pop()!;
      if (seen[step] === at) continue;
      seen[step] = at;
      const now = steps[step]!;
      if (now.kind === 'end') return true;
      if (now.kind === 'set') waiting.push(step);
      else if (now.kind === 'fork') open.push(now.other, now.one);
      else if (holds(now.what, before, point)) open.push(step + 1);
    }
    if (point === '') return false;
    arrived = [];
    for (const step of waiting) if ((steps[step] as SetStep).has(point)) arrived.push(step + 1);
    before = point;
    at += point.length;
  }
}

const isWord = (point: string): boolean => /^[A-Za-z0-9_]$/.test(point);

function holds(what: Assertion, before: string, point: string): boolean {
  if (what === 'start') return before === '';
  if (what === 'end') return point === '';
  return (isWord(before) !== isWord(point)) === (what === 'word');
}

/** The syntax tree of a pattern. It only has to tell whether a text matches, so captures and laziness are left out. */
type PatternNode =
  /** One code point: the source of a literal, an escape, a class or a dot. */
  | { readonly kind: 'set'; readonly source: string }
  | { readonly kind: 'assert'; readonly what: Assertion }
  | { readonly kind: 'seq'; readonly parts: readonly PatternNode[] }
  | { readonly kind: 'choice'; readonly arms: readonly PatternNode[] }
  | { readonly kind: 'repeat'; readonly of: PatternNode; readonly min: number; readonly max: number };

type Assertion = 'start' | 'end' | 'word' | 'notWord';

/**
 * Parses a pattern that RegExp accepts with the flag u. Throws for constructs that cannot be checked in a single pass
 * over the text.
 */
function parsePattern(source: string): PatternNode {
  // RegExp checks the syntax, so that the parser below only gets valid patterns.
  new RegExp(source, 'u');
  return new PatternReader(source).choice();
}

const QUANTIFIER = /(?:([*+?])|\{(\d+)(?:(,)(\d*))?\})\??/y;
const ESCAPE =
  /\\(?:u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}|u\{[^}]*\}|u.{4}|x..|c.|[pP]\{[^}]*\}|.)/suy;
const CLASS = /\[(?:\\.|[^\]\\])*\]/suy;
const GROUP = /\((?:\?:|\?<(?![=!])[^>]*>|(?!\?))/suy;
const LITERAL = /[^]/uy;
const SIMPLE: Readonly<Record<string, readonly [number, number]>> = {
  '*': [0, Infinity],
  '+': [1, Infinity],
  '?': [0, 1],
};

class PatternReader {
  readonly #source: string;
  #at = 0;

  constructor(source: string) {
    this.#source = source;
  }

  choice(): PatternNode {
    const arms = [this.#sequence()];
    while (this.#source[this.#at] === '|') {
      this.#at++;
      arms.push(this.#sequence());
    }
    return arms.length === 1 ? arms[0]! : { kind: 'choice', arms };
  }

  #sequence(): PatternNode {
    const parts: PatternNode[] = [];
    while (this.#at < this.#source.length && !'|)'.includes(this.#source[this.#at]!)) parts.push(this.#term());
    return { kind: 'seq', parts };
  }

  #term(): PatternNode {
    const atom = this.#atom();
    const [found, simple, least, upTo, most] = this.#match(QUANTIFIER) ?? [];
    if (found === undefined) return atom;
    const min = Number(least);
    const [from, to] = SIMPLE[simple ?? ''] ?? [min, upTo === undefined ? min : most === '' ? Infinity : Number(most)];
    return { kind: 'repeat', of: atom, min: from, max: to };
  }

  #atom(): PatternNode {
    const first = this.#source[this.#at];
    if (first === '^' || first === '$') {
      this.#at++;
      return { kind: 'assert', what: first === '^' ? 'start' : 'end' };
    }
    if (first === '(') return this.#group();
    const source = this.#match(first === '\\' ? ESCAPE : first === '[' ? CLASS : LITERAL)![0];
    if (source === '\\b' || source === '\\B') return { kind: 'assert', what: source === '\\b' ? 'word' : 'notWord' };
    if (/^\\[1-9k]/.test(source)) throw new Error(`a pattern cannot use backreferences: ${this.#source}`);
    return { kind: 'set', source };
  }

  #group(): PatternNode {
    if (this.#match(GROUP) === null) throw new Error(`a pattern cannot use lookahead or lookbehind: ${this.#source}`);
    const inner = this.choice();
    this.#at++;
    return inner;
  }

  #match(what: RegExp): RegExpExecArray | null {
    what.lastIndex = this.#at;
    const found = what.exec(this.#source);
    if (found !== null) this.#at = what.lastIndex;
    return found;
  }
}
