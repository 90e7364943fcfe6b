import type { SourceFile } from '../source.ts';
import { listFields, nameOf, type Schema, typeText } from './json-schema.ts';
import { anchorOf, type Blocks, code, prose, table, wrap } from './markdown.ts';

export const HTTP_PAGES: readonly { readonly source: string; readonly page: string }[] = [
  { source: 'docs/protocol/relay.openapi.json', page: 'docs/protocol/relay-routes.md' },
  { source: 'docs/protocol/ingest.openapi.json', page: 'docs/protocol/ingest-routes.md' },
  { source: 'docs/protocol/fold.openapi.json', page: 'docs/protocol/fold-routes.md' },
];

/** Describes every operation, header and type of an OpenAPI document. The page lies beside the document. */
export function httpBlocks(source: SourceFile): Blocks {
  const api: Api = { ...(JSON.parse(source.text) as Api), path: source.path };
  const routes = listRoutes(api);
  const index = routes.map(({ title, summary }) => [`[${code(title)}](#${anchorOf(title)})`, prose(summary, api.path)]);
  return {
    index: table(['Route', 'Purpose'], index),
    routes: routes.map((route) => routeSection(route, api)).join('\n\n'),
    errors: commonErrorTable(routes, api),
    headers: headerTable(routes, api),
    types: Object.entries(api.components.schemas)
      .map(([name, schema]) => typeSection(name, schema, api))
      .join('\n\n'),
  };
}

interface Api {
  /** Of the document in the repository. */
  readonly path: string;
  readonly paths: Record<string, Record<string, Operation> & Pick<Operation, 'parameters'>>;
  readonly components: Record<string, Record<string, unknown>> & { readonly schemas: Record<string, Schema> };
}

interface Operation {
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly (Parameter | Reference)[];
  readonly requestBody?: Message & { readonly required?: boolean };
  readonly responses: Record<string, Message | Reference>;
}

interface Route extends Operation {
  /** The method and the path. */
  readonly title: string;
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly required?: boolean;
  readonly description?: string;
  readonly schema: Schema;
}

/** A request body or a response. */
interface Message {
  readonly description?: string;
  readonly headers?: Record<string, { readonly description?: string } | Reference>;
  readonly content?: Record<string, { readonly schema?: Schema }>;
}

interface Reference {
  readonly $ref: string;
}

/** Nearly every route has these, so the page explains them once. */
const COMMON_STATUSES: readonly string[] = ['401', '403', '500', '503', 'default'];
const COMMON_HEADERS: readonly string[] = ['X-Request-Id', 'Tidemark-Outcome'];

function listRoutes(api: Api): Route[] {
  return Object.entries(api.paths).flatMap(([path, { parameters = [], ...operations }]) =>
    Object.entries(operations).map(([method, operation]) => ({
      ...operation,
      title: `${method.toUpperCase()} ${path}`,
      parameters: [...parameters, ...(operation.parameters ?? [])],
    })),
  );
}

function routeSection(route: Route, api: Api): string {
  const { title, summary, description = '', parameters = [], requestBody } = route;
  const parts = [`### ${code(title)}`, wrap(prose(`${summary} ${description}`, api.path))];
  if (parameters.length > 0) {
    const rows = parameters.map((parameter) => parameterRow(resolve(parameter, api), api));
    parts.push(table(['Parameter', 'In', 'Type', 'Meaning'], rows));
  }
  if (requestBody !== undefined) {
    const label = requestBody.required === true ? 'Body' : 'Optional body';
    parts.push(wrap(`${label}: ${bodyText(requestBody)}. ${meaningText(requestBody, api)}`));
  }
  const responses = Object.entries(route.responses);
  const rows = responses
    .filter((entry) => !isCommon(entry))
    .map(([status, response]) => responseRow(status, resolve(response, api), api));
  parts.push(table(['Status', 'Body', 'Meaning'], rows));
  const common = responses.filter(isCommon).flatMap(([status]) => (status === 'default' ? [] : [status]));
  if (common.length > 0) parts.push(`[Common errors](#common-errors): ${common.join(', ')}.`);
  return parts.join('\n\n');
}

function parameterRow({ name, in: place, required, schema, description = '' }: Parameter, api: Api): string[] {
  const where = required === true && place !== 'path' ? `${place}, required` : place;
  return [code(name), where, typeText(schema), prose(description, api.path)];
}

/** A route that describes such a status in its own words keeps the row. */
function isCommon([status, response]: [string, Message | Reference]): boolean {
  return COMMON_STATUSES.includes(status) && '$ref' in response;
}

function responseRow(status: string, response: Message, api: Api): string[] {
  return [status === 'default' ? 'other' : status, bodyText(response), meaningText(response, api)];
}

function bodyText({ content = {} }: Message): string {
  const forms = Object.entries(content).map(([mediaType, { schema = {} }]) => {
    if (mediaType === 'application/json') return typeText(schema);
    return schema.$ref === undefined ? code(mediaType) : `${typeText(schema)} as ${code(mediaType)}`;
  });
  return forms.join(' or ');
}

function meaningText({ description = '', content = {}, headers = {} }: Message, api: Api): string {
  const ofBodies = Object.values(content).flatMap(({ schema }) => schema?.description ?? []);
  const sentences = [description, ...new Set(ofBodies)];
  const names = Object.keys(headers).filter((name) => !COMMON_HEADERS.includes(name));
  if (names.length > 0) sentences.push(`Headers: ${names.map(code).join(', ')}.`);
  return prose(sentences.join(' '), api.path);
}

function commonErrorTable(routes: readonly Route[], api: Api): string {
  const rows = routes
    .flatMap(({ responses }) => Object.entries(responses).filter(isCommon))
    .map(([status, response]) => responseRow(status, resolve(response, api), api));
  return table(['Status', 'Body', 'Meaning'], distinctRows(rows));
}

function headerTable(routes: readonly Route[], api: Api): string {
  const rows = routes
    .flatMap(({ responses }) => Object.values(responses))
    .flatMap((response) => Object.entries(resolve(response, api).headers ?? {}))
    .map(([name, header]) => [code(name), prose(resolve(header, api).description ?? '', api.path)]);
  return table(['Header', 'Meaning'], distinctRows(rows));
}

function distinctRows(rows: readonly string[][]): string[][] {
  return [...new Map(rows.map((row) => [row.join(), row])).values()].sort();
}

function typeSection(name: string, schema: Schema, api: Api): string {
  const forms = (schema.oneOf ?? [schema]).map((form) => {
    const rows = listFields(form).map((field) => [
      code(field.path),
      typeText(field.schema),
      field.isRequired ? 'yes' : 'no',
      prose(field.schema.description ?? '', api.path),
    ]);
    return rows.length === 0 ? `Type: ${typeText(form)}.` : table(['Field', 'Type', 'Required', 'Meaning'], rows);
  });
  const description = schema.description === undefined ? [] : [wrap(prose(schema.description, api.path))];
  return [`### ${name}`, ...description, forms.join('\n\nOr:\n\n')].join('\n\n');
}

/** A description beside a reference replaces that of its target. */
function resolve<T extends object>(value: T | Reference, api: Api): T {
  if (!('$ref' in value)) return value;
  const section = value.$ref.split('/').at(-2) ?? '';
  const target = api.components[section]?.[nameOf(value.$ref)] as T | undefined;
  if (target === undefined) throw new Error(`${api.path}: ${value.$ref} does not exist`);
  return { ...target, ...value };
}
