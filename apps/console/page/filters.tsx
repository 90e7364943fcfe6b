// The address is the only state of a page's filters. Each field writes to it at once, and shows what it holds.
import type { ComponentChildren as Children } from 'preact';
import type { Query } from './api.ts';
import { FIRST_PAGE } from './pager.tsx';
import { here, noteTyping, route } from './state.ts';
import { visible } from './text.ts';

/** The current address with other filters. */
export const filtered = (changes: Query): string => here({ ...changes, ...FIRST_PAGE });

/** A field for a parameter of the address. */
export function Filter(props: { name: string; label: string; type?: 'search' | 'date'; placeholder?: string }) {
  const { name, label, type = 'search', placeholder } = props;
  const value = route().query.get(name) ?? '';
  // A date field would be blank for a time of day, or for a day that does not exist.
  const isDate = value === '' || new Date(`${value}T00:00:00Z`).toJSON()?.startsWith(value);
  return (
    <input
      type={(isDate ? type : 'search') as 'search'}
      name={name}
      aria-label={label}
      placeholder={placeholder}
      value={value}
      autocomplete="off"
      onInput={({ currentTarget }) => {
        noteTyping();
        location.replace(filtered({ [name]: currentTarget.value }));
      }}
    />
  );
}

export const Search = ({ label }: { label: string }) => (
  <div class="go">
    <Filter name="q" label={label} placeholder={label} />
  </div>
);

export const Choice = (props: {
  label: string;
  of: readonly string[];
  chosen: string | undefined;
  choose: (choice: string) => void;
}) => (
  <select
    aria-label={visible(props.label)}
    onChange={(event) => props.choose(props.of[event.currentTarget.selectedIndex]!)}
  >
    {props.of.map((name) => (
      <option selected={name === props.chosen}>{visible(name.slice(0, 60))}</option>
    ))}
  </select>
);

/** The column that the address sorts by. A minus in front of it means descending. */
export function readSort(fallback = ''): { column: string; sign: 1 | -1 } {
  const sort = route().query.get('sort') ?? fallback;
  return sort.startsWith('-') ? { column: sort.slice(1), sign: -1 } : { column: sort, sign: 1 };
}

/** A header that sorts by its column, and reverses the order if it does already. */
export function SortHeader(props: {
  column: string;
  sort: ReturnType<typeof readSort>;
  kind: string | undefined;
  children: Children;
}) {
  const { column, sort, kind, children } = props;
  const order = sort.sign === 1 ? 'ascending' : 'descending';
  const isSorted = sort.column === column;
  return (
    <th scope="col" class={kind} title={visible(column)} aria-sort={isSorted ? order : undefined}>
      <a href={filtered({ sort: isSorted && sort.sign === 1 ? `-${column}` : column })}>{children}</a>
    </th>
  );
}
