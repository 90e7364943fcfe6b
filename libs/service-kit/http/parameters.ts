/** Compares the query parameters of a request with those that the OpenAPI document lists for its route. */
import type { FastifyRequest } from 'fastify';

/** Names of the query parameters of each route: `GET /v1/streams/:stream`. */
export type ParametersByRoute = ReadonlyMap<string, readonly string[]>;

interface Parameter {
  readonly $ref?: string;
  readonly in?: string;
  readonly name?: string;
}

interface Described {
  readonly paths: Readonly<Record<string, Readonly<Record<string, { readonly parameters?: readonly Parameter[] }>>>>;
  readonly components: { readonly parameters?: Readonly<Record<string, Parameter>> };
}

/** Returns the query parameters that an OpenAPI document lists. */
export function queryParametersOf(document: object): ParametersByRoute {
  const { paths, components } = document as Described;
  const resolved = (parameter: Parameter): Parameter | undefined =>
    parameter.$ref === undefined ? parameter : components.parameters?.[parameter.$ref.split('/').at(-1) ?? ''];
  return new Map(
    Object.entries(paths).flatMap(([path, operations]) =>
      Object.entries(operations).map(([method, { parameters = [] }]) => {
        const known = parameters.flatMap((parameter) =>
          resolved(parameter)?.in === 'query' ? [resolved(parameter)?.name ?? ''] : [],
        );
        return [`${method.toUpperCase()} ${path.replaceAll(/\{(\w+)\}/g, ':$1')}`, known] as const;
      }),
    ),
  );
}

/** Returns undefined if there is nothing to check. */
function knownParameters(request: FastifyRequest, parameters: ParametersByRoute): readonly string[] | undefined {
  if (!request.url.includes('?')) return undefined;
  const method = request.method === 'HEAD' ? 'GET' : request.method;
  return parameters.get(`${method} ${request.routeOptions.url}`);
}

/** Whether a parameter that the route does not have is ignored instead of refused. */
export type IgnoresParameter = (name: string, request: Pick<FastifyRequest, 'routeOptions' | 'query'>) => boolean;

/**
 * Returns why a request is refused for a parameter that its route does not have, or null. Outside of `/v1` none is
 * refused, because the protocol of other relays ignores them.
 */
export function parametersProblem(
  request: FastifyRequest,
  parameters: ParametersByRoute,
  ignores?: IgnoresParameter,
): string | null {
  const known = knownParameters(request, parameters);
  if (known === undefined || !request.routeOptions.url?.startsWith('/v1/')) return null;
  const names = Object.keys(request.query as object).filter((name) => !ignores?.(name, request));
  return unknownParameter(names, known);
}

/** Returns a warning about a query parameter that was ignored, or undefined if there is none. */
export function parametersWarning(request: FastifyRequest, parameters: ParametersByRoute): string | undefined {
  const known = knownParameters(request, parameters);
  if (known === undefined) return undefined;
  const query = request.query as Record<string, unknown>;
  const problem = unknownParameter(Object.keys(query), known) ?? idleWait(query, known);
  return problem === null ? undefined : `${problem}; it was ignored`;
}

/** On a route that has `min_seq`, `wait` only limits the wait for that or for `min_op`. */
function idleWait(query: Record<string, unknown>, known: readonly string[]): string | null {
  const lacksTarget = known.includes('min_seq') && !('min_seq' in query || 'min_op' in query);
  return lacksTarget && Number(query['wait']) > 0 ? 'wait: needs min_seq or min_op' : null;
}

/** The name is escaped, because a header holds only some characters. */
function unknownParameter(names: readonly string[], known: readonly string[]): string | null {
  const unknown = names.find((name) => !known.includes(name));
  if (unknown === undefined) return null;
  const hint = known.length === 0 ? 'this route has none' : `this route has only ${known.join(', ')}`;
  return `${encodeURIComponent(unknown.toWellFormed()).slice(0, 100)}: unknown query parameter; ${hint}`;
}
