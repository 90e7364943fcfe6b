import { z } from 'zod';
import { asFault, problemsOf } from '@tidemark/kernel';
import {
  type Field,
  JsonObject,
  type JsonValue,
  escapeToken,
  memberField,
  parseField,
  readJson,
  unescapeToken,
} from '@tidemark/wire';
import {
  type CheckClause,
  EPOCH_UNITS,
  type InsertGrant,
  type TimestampField,
  isScalar,
  isTenantId,
} from './ingest-rules.ts';
import type { TenantFiles } from './settings-folder.ts';

/** What the file of a table says. `Compiled` is what the reader makes of a JSON Schema. */
export type TableFile<Compiled> = z.output<ReturnType<typeof tableFile<Compiled>>>;

interface TenantSettings<Compiled> {
  /** Bytes that the queue of the tenant may hold; null: the default of the service. */
  readonly budget: bigint | null;
  readonly tables: ReadonlyMap<string, TableFile<Compiled>>;
}

export type ParsedTenant<Compiled> =
  | { readonly kind: 'good'; readonly settings: TenantSettings<Compiled> }
  /** All problems, each with its file and its path in the file. */
  | { readonly kind: 'bad'; readonly problems: readonly string[] };

const tenantFile = z.strictObject({
  budget: z
    .int('must be a number of bytes')
    .min(1)
    .transform((bytes) => BigInt(bytes))
    .optional(),
});

/** Reads the settings of a tenant from its files, or finds all problems in them. */
export function parseTenant<Compiled>(
  tenant: string,
  files: TenantFiles,
  rules: TableFileRules<Compiled>,
): ParsedTenant<Compiled> {
  const problems: string[] = [];
  const tables = new Map<string, TableFile<Compiled>>();
  let budget: bigint | null = null;
  if (!isTenantId(tenant)) problems.push(`the folder: the name of a tenant can have only letters, digits, _ and -`);
  if (!files.has('tenant.json')) problems.push('tenant.json: is missing; {} is enough');
  for (const [name, content] of files) {
    const report = (problem: string) => problems.push(`${name}: ${problem}`);
    const table = tableOf(name);
    if (content.kind === 'unreadable') report(content.problem);
    else if (name === 'tenant.json') budget = parse(tenantFile, content.text, report)?.budget ?? null;
    else if (table === null) report('not a settings file; the files of tables are tables/<table>.json');
    else if (table === '') report('the name of the table is missing');
    else if (`tables/${escapeToken(table)}.json` !== name) report(`must be named tables/${escapeToken(table)}.json`);
    else {
      const settings = parse(tableFile(table, rules), content.text, report);
      if (settings !== null) tables.set(table, settings);
    }
  }
  return problems.length === 0 ? { kind: 'good', settings: { budget, tables } } : { kind: 'bad', problems };
}

/** The table that a file belongs to. Characters other than letters, digits, _ and - are escaped as `%XX`. Null for other files. */
function tableOf(name: string): string | null {
  const token = /^tables\/([^/]*)\.json$/.exec(name)?.[1];
  return token === undefined ? null : (unescapeToken(token) ?? token.toWellFormed());
}

function parse<Schema extends z.ZodType>(
  schema: Schema,
  text: string,
  report: (problem: string) => void,
): z.output<Schema> | null {
  const read = readSettingsText(text);
  if (read.kind === 'unreadable') {
    report(read.problem);
    return null;
  }
  const parsed = schema.safeParse(read.document);
  for (const problem of parsed.success ? [] : problemsOf(parsed.error)) report(problem);
  return parsed.data ?? null;
}

type SettingsText =
  | { readonly kind: 'read'; readonly document: unknown }
  | { readonly kind: 'unreadable'; readonly problem: string };

/** Parses a settings file. Members that would be ignored are a problem, because their rules would silently have no effect. */
function readSettingsText(text: string): SettingsText {
  const unmarked = text.replace(/^\uFEFF/, '');
  try {
    const problem = problemIn(readJson(unmarked), '');
    return problem === null ? { kind: 'read', document: JSON.parse(unmarked) } : { kind: 'unreadable', problem };
  } catch (thrown) {
    return { kind: 'unreadable', problem: asFault(thrown).message };
  }
}

/** The first member that is given twice, or cannot be used as a name, with its path. */
function problemIn(value: JsonValue, path: string): string | null {
  if (value instanceof JsonObject) {
    const of = (name: string) => `${path}.${name}`.slice(1);
    if (value.repeated[0] !== undefined) return `${of(value.repeated[0])}: is given twice`;
    if (value.members.has('__proto__')) return `${of('__proto__')}: no rule can have this name`;
  }
  const children = value instanceof JsonObject ? value.members : Array.isArray(value) ? value.entries() : [];
  for (const [name, child] of children) {
    const problem = problemIn(child, typeof name === 'number' ? `${path}[${name}]` : `${path}.${name}`);
    if (problem !== null) return problem;
  }
  return null;
}

export interface TableFileRules<Compiled> {
  /** How long the queue drops repeats. If an id was forgotten sooner, it could be claimed again, and the queue would drop its event. */
  readonly retentionMsMin: number;
  readonly compileSchema: (
    document: object | boolean,
  ) => { readonly kind: 'compiled'; readonly schema: Compiled } | { readonly kind: 'refused'; readonly reason: string };
}

/** The beginnings of JSONPath, jq paths and references. They would be taken for the name of a member that no record has. */
const OTHER_PATH = /^(?:\$[.[]|\.|#\/)/;

const field = z.string().transform((text, context): Field => {
  if (OTHER_PATH.test(text))
    return refuse(context, 'is neither the name of a member nor a JSON pointer; write a nested member as "/order/id"');
  return parseField(text) ?? refuse(context, 'must be a member, or a JSON pointer to one');
});

const column = z
  .string()
  .min(1)
  .refine((name) => name.isWellFormed(), 'must not have half of a character (a lone surrogate)');

const UNITS_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const DAYS_MAX = 36_500;

const retention = (msMin: number) =>
  z.string().transform((text, context) => {
    if (text === 'forever') return 0;
    const [, count, unit] = /^([1-9]\d{0,9})([smhd])$/.exec(text) ?? [];
    if (count === undefined) return refuse(context, 'must be "forever", or a time such as 90s, 30m, 24h or 7d');
    const ms = Number(count) * UNITS_MS[unit as keyof typeof UNITS_MS];
    if (ms < msMin)
      return refuse(context, `must be at least ${msMin / 1000}s, because the queue drops repeats for that long`);
    return ms <= DAYS_MAX * UNITS_MS.d ? ms : refuse(context, `must be at most ${DAYS_MAX}d, or "forever"`);
  });

const SCALAR = 'must be a text that is not empty, a number that a double holds exactly, true or false';
const scalar = z.unknown().refine(isScalar, SCALAR);
const claim = z.strictObject({ claim: field }).transform(({ claim: { path } }) => ({ kind: 'claim' as const, path }));

/** The check of a column: `{"eq": value}` or `{"in": [values]}`. `{"claim": name}` can be used instead of the value or the list. */
const clause = z
  .strictObject({
    eq: z
      .union(
        [claim, scalar.transform((value) => ({ kind: 'literal' as const, value }))],
        `${SCALAR}, or {"claim": ...}`,
      )
      .optional(),
    in: z
      .union(
        [
          claim,
          z
            .array(scalar)
            .min(1)
            .transform((value) => ({ kind: 'literal' as const, value })),
        ],
        'must be a list of values that is not empty, or {"claim": ...}',
      )
      .optional(),
  })
  .refine((operators) => Object.keys(operators).length === 1, 'must have either eq or in');

const grant = z
  .strictObject({
    insert: z.boolean(),
    columns: z.array(column).min(1).optional(),
    check: notEmpty(z.record(column, clause), 'a column').optional(),
  })
  .superRefine(({ insert, columns, check = {} }, context) => {
    if (!insert && (columns !== undefined || Object.keys(check).length > 0))
      context.addIssue({ code: 'custom', message: 'columns and check have no effect without insert' });
    for (const [name, { in: values }] of Object.entries(check))
      if (values !== undefined && columns !== undefined && !columns.includes(name))
        context.addIssue({
          code: 'custom',
          path: ['check', name],
          message: 'must be one of the columns, otherwise no record passes the check',
        });
  });

const role = z
  .string()
  .regex(
    /^[A-Za-z_][\w.-]{0,127}$/,
    'the name of a role has only letters, digits, _, . and -, and begins with a letter or _',
  );

const timestamp = z.union(
  [
    field.transform((of): TimestampField => ({ ...of, epoch: null })),
    z
      .strictObject({ field, epoch: z.enum(EPOCH_UNITS) })
      .transform(({ field: of, epoch }): TimestampField => ({ ...of, epoch })),
  ],
  'must be a member, a JSON pointer to one, or {"field": ..., "epoch": "s", "ms", "us" or "ns"}',
);

/** `tables/<table>.json`. */
const tableFile = <Compiled>(name: string, { retentionMsMin, compileSchema }: TableFileRules<Compiled>) =>
  z
    .strictObject({
      id_field: field.optional(),
      require_id: z.boolean().default(false),
      entity: field.optional(),
      retention: retention(retentionMsMin).optional(),
      ordered: z.boolean().default(false),
      timestamps: z
        .array(timestamp)
        .refine(
          (all) => new Set(all.map(({ path }) => JSON.stringify(path))).size === all.length,
          'a field is given twice',
        )
        .default([]),
      schema: z
        .union([z.boolean(), z.record(z.string(), z.unknown())], 'must be a JSON Schema')
        .transform((document, context) => {
          const compiled = compileSchema(document);
          return compiled.kind === 'compiled' ? compiled.schema : refuse(context, compiled.reason);
        })
        .optional(),
      grants: notEmpty(z.record(role, grant), 'a role').optional(),
    })
    .transform((file) => ({
      name,
      idField: file.id_field ?? memberField('event_id'),
      entity: file.entity ?? null,
      requireId: file.require_id,
      retentionMs: file.retention ?? 0,
      ordered: file.ordered,
      schema: file.schema ?? null,
      grants:
        file.grants === undefined ? null : Object.entries(file.grants).flatMap(([of, one]) => insertGrant(of, one)),
      timestamps: file.timestamps,
    }));

function insertGrant(role: string, { insert, columns, check = {} }: z.output<typeof grant>): InsertGrant[] {
  const checks = Object.entries(check).map(
    ([name, { eq, in: values }]) =>
      ({ column: name, ...(eq ? { kind: 'eq', from: eq } : { kind: 'in', from: values }) }) as CheckClause,
  );
  return insert ? [{ role, columns: columns === undefined ? null : new Set(columns), checks }] : [];
}

/** Refuses an empty rule, which would look like a rule and have no effect. */
function notEmpty<Schema extends z.ZodType<object>>(schema: Schema, what: string) {
  return schema.refine((rules) => Object.keys(rules).length > 0, `must name ${what}; leave it out if there is no rule`);
}

/** For transforms: reports that the value is refused, and why. */
function refuse(context: z.core.$RefinementCtx, message: string): never {
  context.addIssue({ code: 'custom', message });
  return z.NEVER;
}
