import { HttpException } from '@nestjs/common';
import { asFault, Fault } from '@tidemark/kernel';
import type { FastifyRequest } from 'fastify';
import { bodyTooLarge } from './http-load.ts';

/** Turns what a hook or a handler has thrown into a fault. An exception of Nest also has its own status. */
export function classifyThrown(thrown: unknown, request: FastifyRequest): { fault: Fault; status?: number } {
  const fault = thrown instanceof Fault ? thrown : bodyFault(thrown, request);
  if (fault !== null) return { fault };
  if (!(thrown instanceof HttpException) || thrown.getStatus() < 400) return { fault: asFault(thrown) };
  const status = thrown.getStatus();
  if (status >= 500) return { fault: asFault(thrown), status };
  // The handler may have written before it threw.
  return { fault: new Fault('invalid', exceptionMessage(thrown), { outcome: 'unknown' }), status };
}

/** Returns the fault for a body that Fastify has refused, or null. Nest wraps Fastify's errors in its own. */
function bodyFault(thrown: unknown, request: FastifyRequest): Fault | null {
  const isWrapped = thrown instanceof HttpException && (thrown.cause as Error | undefined)?.name === 'FastifyError';
  const status = isWrapped ? thrown.getStatus() : (thrown as { statusCode?: unknown } | null)?.statusCode;
  if (status === 413) return bodyTooLarge(request);
  if (status === 415) return new Fault('unsupported', 'the Content-Type is malformed');
  if (status === 400) return new Fault('malformed', 'invalid request body');
  return null;
}

/** `exception.message` is only the name of the class if the response has a list of messages, or only an `error`. */
function exceptionMessage(exception: HttpException): string {
  const { message, error } = Object(exception.getResponse()) as Record<string, unknown>;
  const text = Array.isArray(message) ? message.join('; ') : (message ?? error);
  return typeof text === 'string' ? text : exception.message;
}
