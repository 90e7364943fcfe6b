import { connectFold, connectRelay, valueOf, writer } from '@tidemark/client';
import { show } from './page.js';
import { stream, token } from './session.js';

const KIND = 'item';

// Both services share the origin of the page. Offline, the client retries forever.
const retry = { attemptsMax: Infinity, giveUpAfterMs: Infinity, backoff: { baseMs: 200, ceilingMs: 3000 } };
const relay = connectRelay({ url: `${location.origin}/relay`, token, retry });
const fold = connectFold({ url: `${location.origin}/fold`, token, retry });

// What you write is kept here until it is pushed. All tabs share it, and each op goes to its own stream only.
const me = writer({ state: localStorage, stream });

// The list is cached for offline use.
const LIST = `list.${stream}`;
let { items, foldedThrough } = JSON.parse(localStorage.getItem(LIST) ?? '{"items":[],"foldedThrough":0}');
items = new Map(items);

// Errors that a retry does not fix, such as a missing permission.
const problems = { edit: null, push: null, follow: null };
const pause = () => new Promise((resolve) => setTimeout(resolve, 3000));

function refresh() {
  const shown = new Map(items);
  // On top of the list: your own writes that are not in it yet.
  for (const op of me.pending(foldedThrough)) {
    if (op.opType === 'delete') shown.delete(op.targetId);
    else shown.set(op.targetId, { ...shown.get(op.targetId), [op.field]: valueOf(op) });
  }
  // A tick that was made after a deletion leaves a document without a title.
  for (const [id, { title }] of shown) if (typeof title !== 'string') shown.delete(id);
  const problem = problems.edit ?? problems.push ?? problems.follow;
  show(shown, { unsaved: me.unpushed.length, problem }, { set, remove });
}

const set = (id, field, value) => edit(() => me.set(KIND, id, field, value));
const remove = (id) => edit(() => me.delete(KIND, id));

function edit(write) {
  try {
    write();
    problems.edit = null;
  } catch (error) {
    problems.edit = `Your last change was not made: ${error.message}`; // Such as a full localStorage.
  }
  refresh();
  push();
}

let pushing = false;

async function push() {
  if (pushing) return;
  pushing = true;
  while (me.unpushed.length > 0) {
    const { refused, error } = await me.push(relay);
    for (const { op, error } of refused) {
      alert(`This cannot be saved: ${op.value} (${error.message})`);
      me.drop(op);
    }
    problems.push = error && `Not saved yet: ${error.message}`;
    refresh();
    if (error !== null) await pause();
  }
  problems.push = null;
  pushing = false;
  refresh();
}

async function follow() {
  let coming = items;
  for await (const page of fold.changes(stream, KIND)) {
    if (page.reset) coming = new Map();
    for (const { id, fields } of page.documents) coming.set(id, fields);
    for (const id of page.removed) coming.delete(id);
    me.saw(page);
    if (!page.complete) continue;
    [items, foldedThrough] = [coming, page.foldedThrough];
    problems.follow = null;
    refresh();
    try {
      localStorage.setItem(LIST, JSON.stringify({ items: [...items], foldedThrough }));
    } catch {
      // Storage is full. This is only a cache, and the next change retries.
    }
  }
}

async function keepFollowing() {
  for (;;) {
    await follow().catch((error) => (problems.follow = `The list is not up to date: ${error.message}`));
    refresh();
    await pause();
  }
}

// Another tab wrote or pushed something. It may close while offline, so this one pushes too.
// Each op fires an event, so refreshes are batched.
let timer;
addEventListener('storage', () => {
  timer ??= setTimeout(() => {
    timer = undefined;
    refresh();
    push();
  }, 100);
});
refresh();
push();
keepFollowing();
