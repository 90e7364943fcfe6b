import type { DomainDeclaration, Spot } from './declaration.ts';

// What is special about a declaration of the domain `event`, whose ops the relay's intake makes of the records of
// tables. The declaration has been compiled before it gets here, so its form is known to be right.

type Entry = DomainDeclaration['ops'][number];
type Write = Entry['writes'][number];

/** What all ops of the intake have in common. Their site is 0. */
const OF_INTAKE = { field: 'body', op_type: 'set', author: '' };

/** Whether `"*": { "body": "last" }` is declared, which says no more than the built-in reducer does anyway. */
export function isRecordsKind(kind: string, fields: Spot): boolean {
  return kind === '*' && JSON.stringify(fields.value) === '{"body":"last"}';
}

/**
 * Whether the declaration makes something else than the records out of the kind that is named like a table, from events
 * of that table.
 */
export function reshapedTables({ documents, ops }: DomainDeclaration): (table: string) => boolean {
  const isRecord = ({ id, set, rank }: Write, table: string): boolean => {
    const body = (Object.hasOwn(documents, table) ? documents[table] : documents['*'])?.['body'];
    const merge = typeof body === 'object' ? body.merge : body;
    return id === '{target_id}' && set?.['body'] === '{value}' && rank === undefined && merge === 'last';
  };
  const entries = ops.filter(coversIntake);
  return (table) =>
    entries.some(
      (entry) =>
        allows(entry, 'target_kind', table) &&
        entry.writes.some(
          (write) => write.kind.split('{target_kind}').join(table) === table && !isRecord(write, table),
        ),
    );
}

const LAST_ONLY = 'a counter keeps the last total of each site, and all events have the site 0';
const FIX =
  'To count or sum events, declare "totals" in the file of their table (tidemark table total --help). To keep the last value, ' +
  'merge the field as "last" and write it with "set"';

/**
 * Refuses a `count` that would show the last event's number where a sum is expected. One that has a cell for each op is
 * right. One that has a cell for each document of a record is right unless records share a document: it gets a warning,
 * and those are returned.
 */
export function checkCounts(ops: Spot): readonly string[] {
  const warnings: string[] = [];
  for (const spot of ops.items()) {
    const entry = spot.value as Entry;
    if (!coversIntake(entry)) continue;
    for (const place of spot.below('writes', entry.writes).items()) {
      const { kind, id, count = {} } = place.value as Write;
      for (const [field, total] of place.below('count', count).entries()) {
        const uses = (name: string) => [kind, id, field].some((template) => template.includes(`{${name}}`));
        if (uses('op_id')) continue;
        if (!uses('target_id')) total.fail(`this would show the last event, not a sum: ${LAST_ONLY}. ${FIX}`);
        warnings.push(total.about(`of records with the same id or entity this shows the last: ${LAST_ONLY}. ${FIX}`));
      }
    }
  }
  return warnings;
}

function coversIntake(entry: Entry): boolean {
  return Object.entries(OF_INTAKE).every(([name, text]) => allows(entry, name, text));
}

function allows({ when }: Entry, name: string, text: string): boolean {
  const allowed = when[name] ?? text;
  return typeof allowed === 'string' ? allowed === text : allowed.includes(text);
}
