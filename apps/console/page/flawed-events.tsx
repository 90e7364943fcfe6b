import type { StreamGaps } from '@tidemark/wire/responses';
import { path, type Read } from './api.ts';
import { topicOf } from './names.ts';
import { counted } from './text.ts';
import { Link, Text } from './widgets.tsx';

const TABLES_SHOWN = 10;

/** One linked line for each table with events that its totals may overlook. */
export function FlawedEvents({ tables }: { tables: readonly Read<StreamGaps>[] }) {
  const flawed = tables.filter(({ gaps }) => gaps?.length);
  if (flawed.length === 0) return null;
  return (
    <section class="notice" aria-label="Flawed events">
      Totals may overlook events with a missing or unreadable field. Their table's page says how to get them counted.
      <ul>
        {flawed.slice(0, TABLES_SHOWN).map((table) => (
          <TableLine key={table.stream} table={table} />
        ))}
        {flawed.length > TABLES_SHOWN && <li>and {counted(flawed.length - TABLES_SHOWN, 'more table')}</li>}
      </ul>
    </section>
  );
}

function TableLine({ table }: { table: Read<StreamGaps> }) {
  const gaps = table.gaps ?? [];
  const topic = topicOf(table.stream);
  const page = topic ? path`#/tables/${topic.tenant}/${topic.table}` : path`#/streams/${table.stream}`;
  // One event can be counted for several totals and fields, so the counts must not be added up.
  const eventsMin = gaps.reduce((most, { events }) => (events > most ? events : most), 0n);
  const fields = new Set(gaps.map(({ field }) => field));
  return (
    <li>
      <Link to={page} text={table.stream} />: at least {counted(eventsMin, 'event')} (
      <Text of={[...fields].join(', ')} max={60} />)
    </li>
  );
}
