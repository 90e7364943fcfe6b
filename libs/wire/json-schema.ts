// Reads the properties of a table's schema. This also runs in the console's page.
import { parseField } from './record-field.ts';

/** The keywords of JSON Schema that say something about types and presence. */
export interface Schema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly $ref?: string;
  readonly allOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly not?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly format?: string;
  readonly pattern?: string;
  readonly minLength?: number;
}

/** The schema's properties, each with all schemas that describe it. */
export function propertiesOf(root: Schema | null = null): ReadonlyMap<string, readonly Schema[]> {
  const members = new Map<string, Schema[]>();
  if (root === null) return members;
  for (const { properties = {} } of partsOf(root, root))
    for (const [name, schema] of Object.entries(properties))
      members.set(name, [...(members.get(name) ?? []), ...partsOf(schema, root)]);
  return members;
}

/** The schema, and all that it refers to or is combined of. */
function partsOf(schema: Schema, root: Schema): Schema[] {
  const parts = new Set([schema]);
  for (const { $ref, allOf = [], anyOf = [], oneOf = [] } of parts)
    for (const part of [referred($ref, root), ...allOf, ...anyOf, ...oneOf]) if (part) parts.add(part);
  return [...parts];
}

function referred(ref: string | undefined, root: Schema): Schema | undefined {
  const path = ref?.startsWith('#/') ? parseField(decodeURIComponent(ref.slice(1)))?.path : undefined;
  return path?.reduce<unknown>((at, step) => (at as Record<string, unknown> | undefined)?.[step], root) as Schema;
}
