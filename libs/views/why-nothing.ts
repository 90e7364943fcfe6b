import {
  JsonNumber,
  JsonObject,
  type JsonValue,
  type RecordField,
  findIn,
  readJson,
  readTime,
  writeJson,
} from '@tidemark/wire';
import { ABSENT, BODY, type Demand, demandsOf, isMet } from './conditions.ts';
import { type Document, DocumentTooLarge, type Views, type Where } from './port.ts';
import { type Scalar, isScalar, typeOf } from './scalars.ts';
import { recordOf, valuesOf } from './selection.ts';
import { spellingOf } from './where.ts';

/** The first few documents nearly always show that the conditions are sound. Only otherwise more are read. */
const SAMPLE_SIZES = [10, 1000];

/**
 * Explains why conditions found nothing, if the first documents of the kind lack a member or have it only with another
 * type. Returns null if nothing is wrong with the conditions. It reads without them, so the answer is the same on every
 * store, with and without an index.
 */
export async function whyNothing(
  views: Pick<Views, 'documents'>,
  stream: string,
  kind: string,
  where: Where,
): Promise<string | null> {
  let reasons: string[] = [];
  for (const size of SAMPLE_SIZES) {
    const sample = await views.documents(stream, kind, null, size).catch((thrown: unknown) => {
      if (thrown instanceof DocumentTooLarge) return null;
      throw thrown;
    });
    if (sample === null) return null;
    const { documents, next } = sample;
    if (documents.length === 0)
      return next === null ? `where: the stream has no documents of the kind ${shown(kind)}` : null;
    const none = next === null ? 'no document' : `none of the first ${documents.length} documents`;
    reasons = demandsOf(where).flatMap((demand) => reasonOf(demand, documents, none) ?? []);
    if (reasons.length === 0 || next === null) break;
  }
  return reasons.length === 0 ? null : `where: ${reasons.slice(0, REASONS_MAX).join('; ')}`;
}

/** The reasons travel in a header, which proxies limit. */
const REASONS_MAX = 2;

function reasonOf(demand: Demand, documents: readonly Document[], none: string): string | null {
  const { place, tests } = demand;
  const bounds = tests.flatMap(({ bound }) => bound ?? []);
  const [bound] = bounds;
  if (bound === undefined) return null;
  // A list with null is sound if a document lacks the field, so another condition is the reason.
  if (documents.some((document) => isMet(demand, valuesOf(document, place, ABSENT)))) return null;
  const found = documents.flatMap((document) => valuesOf(document, place));
  if (found.length === 0) return `${none} has ${shown(place.text)}${fixOfAbsence(place, documents)}`;
  const values = found.flat(1);
  if (tests[0]!.time !== undefined)
    return values.some(readTime)
      ? null
      : `${none} has ${shown(place.text)} as a time, but one has ${described(found[0]!)}`;
  const types = new Set(bounds.map(typeOf));
  if (values.some((value) => isScalar(value) && types.has(typeOf(value)))) return null;
  const other = values.find((value) => value !== null) ?? found[0]!;
  const lacks = `${none} has ${shown(place.text)} as a ${typeOf(bound)}`;
  return `${lacks}, but one has ${described(other)}${fixOfType(place, bound, other)}`;
}

/** Proposes the spelling that was probably meant, or else names the members that there are. */
function fixOfAbsence(place: RecordField, documents: readonly Document[]): string {
  const records = documents.map(recordOf).filter((record) => record !== undefined);
  if (records.some((record) => findIn(record, place).kind === 'repeated'))
    return ' once, and a field that is given twice never matches';
  const steps = place.text.startsWith('/') ? place.path : place.text.replaceAll(/\[(\d+)\]/g, '.$1').split(/[./]/);
  // In a total, the pointer of a nested member is a name: at the top, or below `sum`, `min` or `max`.
  const inTotal = [[`/${steps.join('/')}`], [steps[0]!, `/${steps.slice(1).filter(Boolean).join('/')}`]];
  const guesses = [steps, ...([BODY, '$'].includes(steps[0]!) ? [steps.slice(1)] : [])];
  const exists = (path: readonly string[]) =>
    path.length > 0 && records.some((record) => findIn(record, { text: '', path }).kind === 'value');
  const meant = [...guesses, ...inTotal].find(exists);
  if (meant !== undefined) return `, so write ${shown(spellingOf(meant))}`;
  const names = namesOf(documents[0]!);
  const listed = names.slice(0, NAMES_MAX).map(shown).join(', ') + (names.length > NAMES_MAX ? ' and more' : '');
  const nested =
    steps.length > 1 ? ` (a nested field of a record is written ${shown(spellingOf(guesses.at(-1)!))})` : '';
  return names.length === 0 ? nested : `${nested}, and the first has ${listed}`;
}

const NAMES_MAX = 8;

function namesOf(document: Document): string[] {
  const record = recordOf(document);
  return record instanceof JsonObject ? [...record.members.keys()] : [...document.fields.keys()].sort();
}

function described(value: JsonValue): string {
  if (value === null) return 'null';
  if (value instanceof JsonObject) return 'an object';
  if (Array.isArray(value)) return value.length === 0 ? 'an empty array' : 'an array';
  return `the ${typeOf(value)} ${typeof value === 'string' ? shown(value) : shortened(writeJson(value))}`;
}

function fixOfType(place: RecordField, bound: Scalar, other: JsonValue): string {
  if (other instanceof JsonObject) {
    const [name] = other.members.keys();
    return name === undefined ? '' : `, whose fields are written like ${shown(spellingOf([...place.path, name]))}`;
  }
  if (typeof other === 'string' && typeof bound !== 'string') return `, so write ${shown(writeJson(bound))} in quotes`;
  const isSpelled = typeof bound === 'string' && /^(true|false|-?(0|[1-9]\d*)(\.\d+)?)$/.test(bound);
  const isOfType = isSpelled && isScalar(other) && typeOf(readJson(bound) as boolean | JsonNumber) === typeOf(other);
  return isOfType ? `, so write ${shortened(bound)} without quotes` : '';
}

const SHOWN_CHARACTERS_MAX = 60;

const shortened = (text: string): string =>
  text.length > SHOWN_CHARACTERS_MAX ? `${text.slice(0, SHOWN_CHARACTERS_MAX)}...` : text;

const shown = (text: string): string => JSON.stringify(shortened(text));
