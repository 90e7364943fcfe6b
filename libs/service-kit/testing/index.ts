import { Ajv2020 } from 'ajv/dist/2020.js';

/** A part of a document, of which only the shape of JSON is known. */
export interface Part {
  readonly [name: string]: Part;
}

interface Operation {
  readonly template: string;
  readonly method: string;
  readonly item: Part;
  readonly operation: Part;
}

const isInt32 = (value: unknown): boolean => typeof value === 'number' && value === (value | 0);
/** Those with `true` are hints for people and code generators, and are not checked. */
const FORMATS = { int32: { type: 'number', validate: isInt32 }, int64: true, double: true, 'date-time': true } as const;
const METHODS = ['get', 'post', 'put', 'patch', 'delete', 'options'];
/**
 * The documents leave responses open, so that generated clients survive an upgrade. The check closes these schemas, to
 * find fields that a service sends and its document lacks.
 */
const CLOSED = [
  'Caller',
  'DocumentPart',
  'Leases',
  'ParkedCounts',
  'QueryResult',
  'Queued',
  'Queues',
  'Result',
  'Stats',
  'Taken',
  'TotalGaps',
  'ViewErasure',
];

/**
 * Compares a running service with its OpenAPI document: its routes, and every answer to a request made through `ask`.
 */
export class OpenApiCheck {
  readonly document: Part;
  readonly #ajv = new Ajv2020({ strict: false, formats: FORMATS });
  readonly #operations: readonly Operation[];
  readonly #exercised = new Set<string>();

  constructor(document: unknown) {
    this.document = document as Part;
    this.#ajv.addSchema(this.document, 'document');
    this.#ajv.addSchema(withClosedSchemas(this.document), 'closed');
    this.#operations = Object.entries(this.document.paths as Part).flatMap(([template, item]) =>
      METHODS.filter((method) => method in item).map((method) => ({
        template,
        method,
        item,
        operation: item[method] as Part,
      })),
    );
  }

  /** `GET /a/{b}`, sorted. */
  get routes(): string[] {
    return this.#operations.map(({ template, method }) => `${method.toUpperCase()} ${template}`).sort();
  }

  /** What is wrong with the document itself, one sentence each; empty for a sound document. */
  defects(): string[] {
    return [
      ...this.#pointerDefects(),
      ...this.#schemaDefects(),
      ...this.#operationDefects(),
      ...integerDefects(this.document, '#'),
    ];
  }

  /** Sends a request, and throws when the document does not describe its answer. Returns the status. */
  async ask(base: string, method: string, place: string, init: RequestInit = {}): Promise<number> {
    const response = await fetch(`${base}${place}`, { method, ...init });
    const found = this.#operations.find(
      (candidate) =>
        candidate.method === method.toLowerCase() && patternOf(candidate.template).test(place.split('?')[0] as string),
    );
    const described = this.#resolved((found?.operation.responses as Part | undefined)?.[String(response.status)]);
    const contentType = response.headers.get('content-type')?.split(';')[0] ?? '';
    if (contentType === 'text/event-stream') await response.body?.cancel();
    const body = contentType === 'text/event-stream' ? '' : await response.text();
    const what = `${method} ${place}: ${response.status}`;
    if (described === undefined) throw new Error(`${what} is not in the document: ${body}`);
    for (const [name, reference] of Object.entries(described.headers ?? {}))
      if ((this.#resolved(reference)?.required as unknown) && response.headers.get(name) === null)
        throw new Error(`${what} without the header ${name}`);
    this.#checkBody(what, described, contentType, body);
    if (response.ok) this.#exercised.add(idOf(found?.operation));
    return response.status;
  }

  /** Operations for which `ask` never saw a successful answer. */
  unanswered(): string[] {
    return this.#operations
      .map(({ operation }) => idOf(operation))
      .filter((id) => !this.#exercised.has(id))
      .sort();
  }

  /** Every pointer leads somewhere, and something refers to every component. */
  #pointerDefects(): string[] {
    const pointers = parts(this.document).flatMap((part) => refOf(part) ?? []);
    const { securitySchemes = {}, ...components } = this.document.components as Part;
    const named = Object.entries(components).flatMap(([kind, all]) =>
      Object.keys(all).map((name) => `#/components/${kind}/${name}`),
    );
    const schemes = (this.document.security as unknown as Part[]).flatMap((requirement) => Object.keys(requirement));
    return [
      ...pointers.filter((pointer) => this.#at(pointer) === undefined).map((pointer) => `nothing is at ${pointer}`),
      ...named.filter((name) => !pointers.includes(name)).map((name) => `nothing points to ${name}`),
      ...difference(schemes, Object.keys(securitySchemes)).map((name) => `security scheme ${name}`),
    ];
  }

  #schemaDefects(): string[] {
    const ajv = new Ajv2020({ strict: true, strictTypes: false, formats: FORMATS });
    const schemas = Object.entries((this.document.components as Part).schemas as Part);
    return schemas.flatMap(([name, schema]) => [
      ...(ajv.validateSchema(schema) === true ? [] : [`no schema: ${name}`]),
      ...(parts(schema).some(isClosed) ? [`closed to new fields: ${name}`] : []),
    ]);
  }

  /**
   * Each operation has its own id, a known tag, the parameters of its path, described answers, and named schemas for
   * JSON.
   */
  #operationDefects(): string[] {
    const ids = this.#operations.map(({ operation }) => idOf(operation));
    const tags = (this.document.tags as unknown as { name: string }[]).map(({ name }) => name);
    return this.#operations.flatMap(({ template, item, operation }) => {
      const id = idOf(operation);
      const declared = [item.parameters, operation.parameters]
        .flatMap((list) => (list ?? []) as unknown as Part[])
        .map((parameter) => this.#resolved(parameter))
        .flatMap((parameter) => ((parameter?.in as unknown) === 'path' ? [String(parameter?.name)] : []));
      const inPath = [...template.matchAll(/\{(\w+)\}/g)].map(([, name]) => String(name));
      const responses = Object.values(operation.responses as Part).map((response) => this.#resolved(response));
      const schemas = [...responses, this.#resolved(operation.requestBody)].flatMap(
        (body) => body?.content?.['application/json']?.schema ?? [],
      );
      return [
        ...(ids.filter((other) => other === id).length > 1 ? [`${id}: not the only operation of this id`] : []),
        ...(tags.includes(String((operation.tags as unknown as string[])[0])) ? [] : [`${id}: unknown tag`]),
        ...(String(declared) === String(inPath) ? [] : [`${id}: parameters ${String(declared)}`]),
        ...(responses.every((response) => response?.description !== undefined)
          ? []
          : [`${id}: an answer without description`]),
        ...(schemas.every((schema) => refOf(schema)?.startsWith('#/components/schemas/'))
          ? []
          : [`${id}: unnamed schema`]),
      ];
    });
  }

  #checkBody(what: string, { content }: Part, contentType: string, body: string): void {
    if (content === undefined) {
      if (body !== '') throw new Error(`${what} with a body`);
      return;
    }
    if (!(contentType in content)) throw new Error(`${what} with the content type ${contentType}`);
    if (contentType !== 'application/json') return;
    // A body that matches one closed alternative of a `oneOf` could still match two open ones.
    for (const name of ['document', 'closed']) {
      const valid = this.#ajv.compile({ $ref: `${name}${refOf(content[contentType]?.schema as Part)}` });
      if (!valid(JSON.parse(body))) throw new Error(`${what}: ${body}: ${JSON.stringify(valid.errors)}`);
    }
  }

  #resolved(part: Part | undefined): Part | undefined {
    const pointer = part === undefined ? undefined : refOf(part);
    return pointer === undefined ? part : this.#at(pointer);
  }

  #at(pointer: string): Part | undefined {
    return pointer
      .slice(2)
      .split('/')
      .reduce<Part | undefined>(
        (part, name) => part?.[name.replaceAll('~1', '/').replaceAll('~0', '~')],
        this.document,
      );
  }
}

/**
 * Many generators read a plain integer as 32 bits. So each one has the format `int64`, or shows that it is small: by
 * its `maximum`, or by the format `int32` where another limit bounds it, such as the size of a body.
 */
function integerDefects(part: unknown, pointer: string): string[] {
  if (typeof part !== 'object' || part === null) return [];
  const { type, format, maximum } = part as Record<string, unknown>;
  const isSmall = maximum === undefined ? format === 'int32' : isInt32(maximum);
  const lacksSize = [type].flat().includes('integer') && format !== 'int64' && !isSmall;
  const below = Object.entries(part).flatMap(([name, child]) => integerDefects(child, `${pointer}/${name}`));
  return lacksSize ? [`an integer without int64 or a bound: ${pointer}`, ...below] : below;
}

function withClosedSchemas(document: Part): Part {
  const copy = JSON.parse(JSON.stringify(document)) as Part;
  for (const part of CLOSED.flatMap((name) => parts(copy.components?.schemas?.[name])))
    if ('properties' in part && !('additionalProperties' in part)) Object.assign(part, { additionalProperties: false });
  return copy;
}

const isClosed = (part: Part): boolean => (part.additionalProperties as unknown) === false;

const idOf = (operation: Part | undefined): string => String(operation?.operationId);

const refOf = (part: Part) => part.$ref as unknown as string | undefined;

const parts = (part: unknown): Part[] =>
  typeof part === 'object' && part !== null ? [part as Part, ...Object.values(part).flatMap(parts)] : [];

const patternOf = (template: string) =>
  new RegExp(`^${template.replaceAll('.', '\\.').replaceAll(/\{\w+\}/g, '[^/]+')}$`);

const difference = (some: readonly string[], others: readonly string[]): string[] =>
  [...some, ...others].filter((name) => !some.includes(name) || !others.includes(name));
