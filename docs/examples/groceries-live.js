import { connectFold } from 'tidemark/client';

const fold = connectFold({ url: process.argv[2] ?? 'http://127.0.0.1:8789' });
let items = new Map();
let snapshot = null; // A new one, while it arrives.

for await (const page of fold.changes('groceries', 'item')) {
  if (page.reset) snapshot = new Map();
  const target = snapshot ?? items;
  for (const { id, fields } of page.documents) target.set(id, fields.title);
  for (const id of page.removed) target.delete(id);
  if (!page.complete) continue;
  [items, snapshot] = [target, null];
  console.log([...items.values()].join(', '));
}
