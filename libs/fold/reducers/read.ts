import { asFault } from '@tidemark/kernel';
import { JsonNumber, JsonObject, type JsonValue, parseInt64, readJson, writeJson } from '@tidemark/wire';
import type { MemberType, Spot } from './declaration.ts';
import { jsonProblem } from './reducer.ts';
import type { Frame, TemplateValue, PartType, Scope, Variable } from './template.ts';

/** Fills parts of the frame. Returns why the op cannot be read, without quoting its content, or null if it was read. */
type Read = (frame: Frame) => string | null;

const FORMS = ['text', 'integer', 'json', 'list', 'split'] as const;

/** Each item of a list is one cell to remove. */
const LIST_COUNT_MAX = 4096;

/** Compiles one entry of `read`: how the text of a name is parsed. */
export function compileReading(name: string, spot: Spot, scope: Scope): Read {
  const variable = scope.find(name, spot);
  const [form, options] = spot.isObject() ? spot.only(FORMS) : [spot.oneOf(['text', 'integer', 'json']), null];
  if (variable.type !== 'text' && !(form === 'integer' && variable.type === 'integer'))
    spot.fail(`{${name}} is not text`);
  if (form === 'integer') return integer(variable, scope, options?.members(['min']).min.integer() ?? null);
  if (options === null) return simple(form, variable, scope);
  if (form === 'text') return text(variable, options, scope);
  if (form === 'list') return list(variable, options, scope);
  if (form === 'split') return split(variable, options, scope);
  return members(variable, options, scope);
}

function simple(type: 'text' | 'json', variable: Variable, scope: Scope): Read {
  const slot = scope.redefine(variable.name, type);
  return present(variable, (given, { parts }) => {
    parts[slot] = given;
    return type === 'json' ? jsonProblem(given) : null;
  });
}

/** This also works for lamport and site, which are integers from the start. */
function integer(variable: Variable, scope: Scope, min: number | null): Read {
  const slot = scope.redefine(variable.name, 'integer');
  const least = min === null ? null : BigInt(min);
  return (frame) => {
    const given = variable.get(frame);
    const read = typeof given === 'string' ? parseInt64(given) : given;
    if (typeof read !== 'bigint') return `${variable.name} is not a 64-bit integer`;
    frame.parts[slot] = read;
    return least !== null && read < least ? `${variable.name} is below ${least}` : null;
  };
}

function text(variable: Variable, options: Spot, scope: Scope): Read {
  const { not_blank, empty_is_null, bytes_max } = options.members([], ['not_blank', 'empty_is_null', 'bytes_max']);
  const [isFilled, isNullable] = [not_blank?.isTrue() ?? false, empty_is_null?.isTrue() ?? false];
  const bytesMax = bytes_max?.integer(1) ?? Infinity;
  const slot = scope.redefine(variable.name, 'text', isNullable);
  return (frame) => {
    const given = variable.get(frame) as string | null;
    frame.parts[slot] = isNullable && given === '' ? null : given;
    if (given === null) return isNullable ? null : missing(variable);
    if (isFilled && given.trim() === '') return `${variable.name} is blank`;
    return Buffer.byteLength(given) > bytesMax ? `${variable.name} is longer than ${bytesMax} bytes` : null;
  };
}

/** Null is an empty list; empty items are ignored. */
function list(variable: Variable, options: Spot, scope: Scope): Read {
  const { by, count_max, bytes_max } = options.members(['by'], ['count_max', 'bytes_max']);
  const separator = by.filledText();
  const countMax = count_max?.integer(1) ?? LIST_COUNT_MAX;
  const bytesMax = bytes_max?.integer(1) ?? Infinity;
  const slot = scope.redefine(variable.name, 'list');
  return (frame) => {
    const given = (variable.get(frame) as string | null) ?? '';
    const items = [...new Set(given.split(separator))].filter((item) => item !== '');
    frame.parts[slot] = items;
    if (items.length > countMax) return `${variable.name} has more than ${countMax} items`;
    const isLong = items.some((item) => Buffer.byteLength(item) > bytesMax);
    return isLong ? `${variable.name} has an item of more than ${bytesMax} bytes` : null;
  };
}

/** Exactly these parts, none of them empty. A last name with `...` takes the rest, which may be empty. */
function split(variable: Variable, options: Spot, scope: Scope): Read {
  const { by, into } = options.members(['by', 'into']);
  const separator = by.filledText();
  const names = into.filledItems();
  const takesRest = names.at(-1)?.text().endsWith('...') ?? false;
  const slots = names.map((name, at) => {
    const isRest = takesRest && at === names.length - 1;
    return scope.define(isRest ? name.text().slice(0, -3) : name.filledText(), name, 'text');
  });
  return present(variable, (given, { parts }) => {
    const pieces = given.split(separator);
    if (takesRest && pieces.length > names.length)
      pieces.splice(names.length - 1, Infinity, pieces.slice(names.length - 1).join(separator));
    if (pieces.length !== names.length) return `${variable.name} has ${pieces.length} parts, not ${names.length}`;
    const filled = takesRest ? pieces.slice(0, -1) : pieces;
    if (filled.includes('')) return `${variable.name} has an empty part`;
    for (const [at, slot] of slots.entries()) parts[slot] = pieces[at] as TemplateValue;
    return null;
  });
}

interface Member {
  readonly name: string;
  readonly type: PartType;
  readonly isOptional: boolean;
  readonly slot: number;
}

const MEMBER_TYPES: readonly MemberType[] = ['text', 'integer', 'json', 'text?', 'integer?', 'json?'];

/** A JSON object whose declared members become `{value.NAME}`. Other members are ignored. */
function members(variable: Variable, options: Spot, scope: Scope): Read {
  const declared = options.entries().map(([name, spot]): Member => {
    const declaredType = spot.oneOf(MEMBER_TYPES);
    const isOptional = declaredType.endsWith('?');
    const type = (isOptional ? declaredType.slice(0, -1) : declaredType) as PartType;
    return { name, type, isOptional, slot: scope.define(`${variable.name}.${name}`, spot, type, isOptional) };
  });
  return present(variable, (given, { parts }) => {
    const object = objectOf(given);
    if (typeof object === 'string') return object;
    for (const member of declared) {
      const part = partOf(object, member);
      if (part === undefined)
        return `${variable.name}.${member.name} is not ${ARTICLES[member.type]}, or is given twice`;
      parts[member.slot] = part;
    }
    return null;
  });
}

const ARTICLES: Readonly<Record<PartType, string>> = {
  text: 'text',
  integer: 'an integer',
  json: 'JSON',
  list: 'a list',
};

/** The object, or what is wrong with the text. */
function objectOf(given: string): JsonObject | string {
  try {
    const value = readJson(given);
    return value instanceof JsonObject ? value : 'expected a JSON object';
  } catch (thrown) {
    return asFault(thrown).message;
  }
}

/** Returns undefined if the member is missing, given twice, or of another type. */
function partOf(object: JsonObject, { name, type, isOptional }: Member): TemplateValue | undefined {
  if (object.repeated.includes(name)) return undefined;
  const value = object.members.get(name);
  if (value === undefined || value === null) return isOptional ? null : undefined;
  return typed(value, type);
}

function typed(value: JsonValue, type: PartType): TemplateValue | undefined {
  if (type === 'json') return writeJson(value);
  if (type === 'text') return typeof value === 'string' ? value : undefined;
  return value instanceof JsonNumber ? (parseInt64(value.text) ?? undefined) : undefined;
}

function present(variable: Variable, read: (given: string, frame: Frame) => string | null): Read {
  return (frame) => {
    const given = variable.get(frame) as string | null;
    return given === null ? missing(variable) : read(given, frame);
  };
}

const missing = (variable: Variable): string => `the ${variable.name} is missing`;
