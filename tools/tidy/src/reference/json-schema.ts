import { anchorOf, code } from './markdown.ts';

/** The part of JSON Schema that our OpenAPI documents use. */
export interface Schema {
  readonly $ref?: string;
  readonly description?: string;
  readonly type?: string | readonly string[];
  readonly format?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly default?: unknown;
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
  readonly pattern?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly minItems?: number;
  readonly maxItems?: number;
}

export interface Field {
  /** Such as `holder.worker`, `rows[].count`, or `versions.*.seq` for the values of a map. */
  readonly path: string;
  readonly schema: Schema;
  readonly isRequired: boolean;
}

export const nameOf = (reference: string): string => reference.slice(reference.lastIndexOf('/') + 1);

/** All fields, including nested ones. Those of a named type are left to the section of that type. */
export function listFields(schema: Schema, path = ''): Field[] {
  const { properties = {}, required = [], oneOf = [], items, additionalProperties: values } = schema;
  const prefix = path === '' ? '' : `${path}.`;
  return [
    ...Object.entries(properties).flatMap(([name, field]) => [
      { path: prefix + name, schema: field, isRequired: required.includes(name) },
      ...listFields(field, prefix + name),
    ]),
    ...oneOf.flatMap((form) => listFields(form, path)),
    ...(items === undefined ? [] : listFields(items, `${path}[]`)),
    ...(typeof values === 'object' ? listFields(values, `${prefix}*`) : []),
  ];
}

/** The type in Markdown, with its limits and default. A named type links to its heading on the same page. */
export function typeText(schema: Schema): string {
  const notes = [
    ...rangeText(schema.minimum, schema.maximum),
    ...rangeText(schema.minLength ?? schema.minItems, schema.maxLength ?? schema.maxItems).map((n) => `length ${n}`),
    ...(schema.pattern === undefined ? [] : [`matches ${code(schema.pattern)}`]),
    ...(schema.default === undefined ? [] : [`default ${code(String(schema.default))}`]),
  ];
  const forms = listForms(schema).join(' or ');
  return notes.length === 0 ? forms : `${forms} (${notes.join(', ')})`;
}

function rangeText(min: number | undefined, max: number | undefined): string[] {
  if (min === undefined) return max === undefined ? [] : [`up to ${max}`];
  return [max === undefined ? `from ${min}` : `${min} to ${max}`];
}

function listForms(schema: Schema): string[] {
  const { $ref, oneOf, items, additionalProperties: values } = schema;
  if ($ref !== undefined) return [`[${nameOf($ref)}](#${anchorOf(nameOf($ref))})`];
  if (oneOf !== undefined) return oneOf.map(typeText);
  const choices = schema.const === undefined ? schema.enum : [schema.const];
  if (choices !== undefined) return choices.map((choice) => code(String(choice)));
  return [schema.type ?? 'any'].flat().map((type) => {
    if (type === 'array' && items !== undefined) return `array of ${typeText(items)}`;
    if (type === 'object' && typeof values === 'object') return `map of ${typeText(values)}`;
    if (type === 'integer') return schema.format === 'int64' ? 'int64' : type;
    return type === 'null' || schema.format === 'int64' ? type : (schema.format ?? type);
  });
}
