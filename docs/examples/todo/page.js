const form = document.querySelector('#add');
const list = document.querySelector('#items');
const status = document.querySelector('#status');
const template = document.querySelector('#item');
const rows = new Map();
/** The titles that are typed but not saved, by id. Every other field shows what the list holds. */
const drafts = new Map();
let view;
let editProblem = null;
let removedAtMs = -Infinity;

/** Shows the items by id. Calls `set(id, field, value)` and `remove(id)` for what the user changes. */
export function show(items, { unsaved, problem }, actions) {
  view = { items, unsaved, problem, ...actions };
  draw();
}

form.oninput = draw;
form.onsubmit = (event) => {
  event.preventDefault();
  edit(() => {
    const title = form.title.value.trim();
    // The order of the ids is the order of the list.
    if (title !== '') view.set(`${Date.now()}-${Math.random().toString(36).slice(2)}`, 'title', title);
    form.reset();
  });
};
// A field gets no `blur` when the page is closed or reloaded.
document.addEventListener('visibilitychange', () => [...drafts.keys()].forEach(leaveTitle));

function draw() {
  const ids = [...new Set([...view.items.keys(), ...drafts.keys()])].sort();
  for (const [id, row] of rows) {
    if (view.items.has(id) || drafts.has(id)) continue;
    rows.delete(id);
    row.remove();
  }
  ids.forEach((id, place) => {
    const row = rows.get(id) ?? newRow(id);
    if (list.children[place] !== row) list.insertBefore(row, list.children[place] ?? null);
    fill(row, drafts.get(id) ?? view.items.get(id).title, view.items.get(id)?.done === true);
  });
  const deleted = ids.length > view.items.size ? 'This item was deleted elsewhere: Enter brings it back' : null;
  status.textContent = editProblem ?? deleted ?? view.problem ?? describeProgress();
}

function describeProgress() {
  if (view.unsaved > 0) return `Waiting for the network: ${view.unsaved}`;
  return drafts.size > 0 || form.title.value !== '' ? 'Press Enter to save' : 'Everything is saved';
}

/** An edit throws if it cannot be kept, as when the storage is full. What was typed then stays. */
function edit(change) {
  editProblem = null;
  try {
    change();
  } catch (error) {
    editProblem = `Your last change was not made: ${error.message}`;
  }
  draw();
}

function saveTitle(id) {
  edit(() => {
    const title = drafts.get(id)?.trim();
    if (title && title !== view.items.get(id)?.title) view.set(id, 'title', title);
    drafts.delete(id);
  });
}

/** A title would bring a deleted item back, so only Enter saves that one. */
function leaveTitle(id) {
  if (drafts.has(id) && view.items.has(id)) saveTitle(id);
}

function newRow(id) {
  const row = template.content.firstElementChild.cloneNode(true);
  const [done, title, cross] = row.querySelectorAll('input, textarea, button');
  done.onchange = () => edit(() => view.set(id, 'done', done.checked));
  title.oninput = () => edit(() => drafts.set(id, title.value));
  title.onblur = () => leaveTitle(id);
  title.onkeydown = (event) => {
    if (event.isComposing) return;
    if (event.key === 'Escape') edit(() => drafts.delete(id));
    if (event.key !== 'Enter') return;
    event.preventDefault();
    saveTitle(id);
  };
  cross.onclick = ({ detail, timeStamp }) => {
    // The second half of a double click lands on the row that has moved up. A key has the detail 0.
    if (detail > 0 && timeStamp - removedAtMs < 500) return;
    removedAtMs = timeStamp;
    drafts.delete(id);
    edit(() => view.remove(id));
  };
  rows.set(id, row);
  return row;
}

function fill(row, text, isDone) {
  const [done, title, cross] = row.querySelectorAll('input, textarea, button');
  done.checked = isDone;
  done.ariaLabel = text;
  cross.ariaLabel = `Delete ${text}`;
  if (title.value !== text) title.value = text;
  // The style sheet makes the field as high as this text.
  title.parentElement.dataset.text = text;
}
