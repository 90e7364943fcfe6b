const form = document.querySelector('#add');
const list = document.querySelector('#items');
const status = document.querySelector('#status');
const template = document.querySelector('#item');
const rows = new Map();
let editProblem = null;

/** Shows the items by id. Calls `set(id, field, value)` and `remove(id)` for what the user changes. */
export function show(items, { unsaved, problem }, actions) {
  const set = reportingFailure(actions.set);
  const remove = reportingFailure(actions.remove);
  form.onsubmit = (event) => {
    event.preventDefault();
    // The order of the ids is the order of the list.
    set(`${Date.now()}-${Math.random().toString(36).slice(2)}`, 'title', form.title.value);
    form.reset();
  };
  for (const [id, row] of rows) {
    if (items.has(id)) continue;
    row.remove();
    rows.delete(id);
  }
  const ordered = [...items].sort(([a], [b]) => (a < b ? -1 : 1));
  ordered.forEach(([id, item], place) => {
    const row = rows.get(id) ?? newRow(id, set, remove);
    if (list.children[place] !== row) list.insertBefore(row, list.children[place] ?? null);
    fill(row, item);
  });
  const progress = unsaved === 0 ? 'Everything is saved' : `Waiting for the network: ${unsaved}`;
  status.textContent = editProblem ?? problem ?? progress;
}

/** An edit throws if it cannot be kept, as when the storage is full. */
function reportingFailure(edit) {
  return (...values) => {
    editProblem = null;
    try {
      edit(...values);
    } catch (error) {
      editProblem = `Your last change was not made: ${error.message}`;
      status.textContent = editProblem;
    }
  };
}

function newRow(id, set, remove) {
  const row = template.content.firstElementChild.cloneNode(true);
  const [done, title, cross] = row.children;
  done.onchange = () => set(id, 'done', done.checked);
  title.onchange = () => set(id, 'title', title.value);
  cross.onclick = () => remove(id);
  rows.set(id, row);
  return row;
}

function fill(row, item) {
  const [done, title, cross] = row.children;
  done.checked = item.done === true;
  done.ariaLabel = item.title;
  cross.ariaLabel = `Delete ${item.title}`;
  // Not while somebody types in it.
  if (document.activeElement !== title) title.value = item.title;
}
