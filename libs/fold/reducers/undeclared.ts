import { DELETION } from '@tidemark/views';
import { quoteJson } from '@tidemark/wire';
import { eventReducer, withRecords } from './event-reducer.ts';
import { ANY_DOMAIN, type Reduced, type Reducer, isNameTooLong, jsonProblem, ownsKind } from './reducer.ts';

/**
 * Adds the built-in reducers: that of events, and that of undeclared domains. A file's reducer of `event` adds to the
 * first; its `*` replaces the second.
 */
export function withBuiltIn(reducers: readonly Reducer[]): readonly Reducer[] {
  const isDeclared = (domain: string) => reducers.some((reducer) => reducer.domain === domain);
  const undeclared = undeclaredReducer(reducers.flatMap(({ kinds = [] }) => kinds));
  return [
    ...(isDeclared(eventReducer.domain) ? [] : [eventReducer]),
    ...reducers.map((reducer) => (reducer.domain === eventReducer.domain ? withRecords(reducer) : reducer)),
    ...(isDeclared(ANY_DOMAIN) ? [] : [undeclared]),
  ];
}

const NOT_FOLDED: Reduced = { kind: 'not_folded' };

/**
 * Folds domains that nobody declared: a `set` becomes the field `field` of the document (target_kind, target_id), and
 * the last writer wins. The value is JSON; text that is not JSON becomes a string. A `delete` deletes the document, up
 * to later writes. `owned`: kinds of declared domains, whose documents stay as they are declared.
 */
function undeclaredReducer(owned: readonly string[]): Reducer {
  const isOwned = (kind: string) => ownsKind({ kinds: owned }, kind);
  return {
    domain: ANY_DOMAIN,
    revision: 0,
    reduce({ seq, op: { targetKind, targetId, field, opType, value, lamport, site } }) {
      const isDeletion = opType === 'delete';
      // No reader could ask for a document without a name.
      if ((opType !== 'set' && !isDeletion) || targetKind === '' || targetId === '' || isOwned(targetKind))
        return NOT_FOLDED;
      if (isNameTooLong(targetKind) || isNameTooLong(targetId))
        return { kind: 'refused', reason: 'the name of the document is too long' };
      if (isNameTooLong(field)) return { kind: 'refused', reason: 'the name of a field is too long' };
      const cell = isDeletion ? DELETION : ({ field, shape: 'register', member: '' } as const);
      const document = { kind: targetKind, id: targetId };
      const written = { value: isDeletion ? 'true' : jsonOf(value), version: { rank: 0n, lamport, site, seq } };
      return { kind: 'folded', changes: [{ effect: 'register', rule: 'higher', ...document, ...cell, ...written }] };
    },
  };
}

function jsonOf(value: string | null): string {
  if (value === null) return 'null';
  return jsonProblem(value) === null ? value : quoteJson(value);
}
