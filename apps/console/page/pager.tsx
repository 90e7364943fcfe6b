// A list is read in parts, and a part is cut into pages. In the address, `after` is the cursor of the part, `row` the
// first row of the page within it, and `trail` has the cursor and length of each earlier part.
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Page, Query } from './api.ts';
import { here, route } from './state.ts';
import { count, counted } from './text.ts';

type Trail = (readonly [after: string | null, rows: number])[];
type Direction = 'first' | 'previous' | 'next' | 'last';

/** Other filters have other rows, so they must also set these parameters. */
export const FIRST_PAGE = { after: null, row: null, trail: null };

/** The index of the first row to show, of a part with this many. */
export function firstRow(length: number): number {
  const row = Number(route().query.get('row'));
  return Number.isInteger(row) && row > 0 && row < length ? row : 0;
}

/** Stands outside of what is loading, so that its buttons keep the focus. Without `size`, a part is one page. */
export function Pager(props: { part: Page<unknown> | undefined; size?: number; note?: string | undefined }) {
  const { part, size, note } = props;
  const footer = useRef<HTMLElement>(null);
  const after = route().query.get('after');
  const trail = readTrail();
  const length = part?.items.length ?? 0;
  const row = size ? firstRow(length) : 0;
  const end = Math.min(length, row + (size ?? length));
  const lastRowOf = (rows: number) => (size && rows > size ? size * Math.floor((rows - 1) / size) : null);

  let previous: Query | null = null;
  const earlier = trail.at(-1);
  if (size && row > 0) previous = { row: Math.max(0, row - size) || null };
  else if (earlier) previous = { after: earlier[0], row: lastRowOf(earlier[1]), trail: writeTrail(trail.slice(0, -1)) };
  let next: Query | null = null;
  if (end < length) next = { row: end };
  else if (part?.next) next = { after: part.next, row: null, trail: writeTrail([...trail, [after, length]]) };
  const first = row > 0 || after !== null ? FIRST_PAGE : null;
  const isWhole = after === null && !part?.next;
  const targets = { first, previous, next, last: isWhole && next ? { row: lastRowOf(length) } : null };
  const press = useTurns(part && targets, () => {
    const card = footer.current?.parentElement;
    if (card && card.getBoundingClientRect().top < 0) card.scrollIntoView();
  });

  const hasPages = part ? Boolean(first ?? next) : footer.current !== null;
  if (!hasPages && !note) return null;
  // A link without a trail does not tell how many rows come before its part.
  const isCounted = (trail[0] ?? [after])[0] === null;
  const skipped = trail.reduce((sum, [, rows]) => sum + rows, 0);
  const all = part?.next === null ? ` of ${count(skipped + length)}` : '';
  const range = isCounted
    ? `Rows ${count(skipped + row + 1)} to ${count(skipped + end)}${all}`
    : counted(end - row, 'row');
  const turn = (text: string, direction: Direction) => (
    <button aria-disabled={part !== undefined && !targets[direction]} onClick={() => press(direction)}>
      {text}
    </button>
  );
  return (
    <footer class="pager" ref={footer}>
      <span role="status">{[hasPages && end > 0 && range, note].filter(Boolean).join('; ')}</span>
      {hasPages && (
        <div class="chips">
          {turn('First', 'first')}
          {turn('Previous', 'previous')}
          {turn(part && length === 0 && next ? 'Search further' : 'Next', 'next')}
          {size && isWhole && turn('Last', 'last')}
        </div>
      )}
    </footer>
  );
}

/**
 * Returns the function that turns the page. Where a press leads is only known when the page before it is shown, so
 * presses wait in their order. They are dropped if something else changes the address. `targets` is undefined while a
 * part loads.
 */
function useTurns(targets: Record<Direction, Query | null> | undefined, onTurn: () => void) {
  const shown = location.hash;
  const waiting = useRef({ address: shown, presses: [] as Direction[] }).current;
  const proceed = () => {
    if (waiting.address !== location.hash) Object.assign(waiting, { address: location.hash, presses: [] });
    while (targets && shown === location.hash && waiting.presses.length > 0) {
      const target = targets[waiting.presses.shift()!];
      if (target === null) continue;
      location.hash = here(target);
      waiting.address = location.hash;
      onTurn();
    }
  };
  useLayoutEffect(proceed);
  return (direction: Direction) => {
    waiting.presses.push(direction);
    proceed();
  };
}

/** Each part is written as `ROWS:AFTER`. Only the first has no cursor. */
const writeTrail = (trail: Trail): string =>
  trail.map(([after, rows]) => (after === null ? rows : `${rows}:${encodeURIComponent(after)}`)).join();

function readTrail(): Trail {
  const parts = route().query.get('trail')?.split(',') ?? [];
  return parts.map((part) => {
    const [rows, after] = part.split(':');
    return [after === undefined ? null : new URLSearchParams(`after=${after}`).get('after'), Number(rows) || 0];
  });
}
