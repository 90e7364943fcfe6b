import { connectRelay, isLater, valueOf, writer } from 'tidemark/client';

const relay = connectRelay({ url: process.argv[2] ?? 'http://127.0.0.1:8787' });
const me = writer();
const titles = new Map(); // By item, the op that gave it its title.

let cursor = 0;
for await (const { ops, next } of relay.pages('groceries', cursor)) {
  me.saw(ops); // What `me` writes from now on wins over them.
  for (const op of ops) {
    const last = titles.get(op.targetId);
    if (last === undefined || isLater(op, last)) titles.set(op.targetId, op);
  }
  cursor = next; // Store it together with `titles`. After a crash you then get this page again.
}
for (const [item, op] of titles) console.log(`${item}: ${valueOf(op)}`);
