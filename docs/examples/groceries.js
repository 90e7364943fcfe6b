import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { connectFold, connectRelay, writer } from 'tidemark/client';

const [relayUrl = 'http://127.0.0.1:8787', foldUrl = 'http://127.0.0.1:8789'] = process.argv.slice(2);
const relay = connectRelay({ url: relayUrl });
const fold = connectFold({ url: foldUrl });

// The writer's state is yours to keep: here in a file, in a browser in localStorage.
const file = 'groceries.json';
const me = writer({ stream: 'groceries', state: existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {} });
function save() {
  writeFileSync(`${file}.new`, JSON.stringify(me.state));
  renameSync(`${file}.new`, file); // In one step, so that a crash leaves no half of it.
}

for (const title of ['Order bread', 'Order rye flour', 'Order 2 kg of flour']) me.set('item', 'flour', 'title', title);
me.set('item', 'yeast', 'title', 'Buy yeast');
save(); // From here on nothing is lost, even if the relay cannot be reached for days.

const { stored, repeated, highestSeq, error } = await me.push(relay);
save();
console.log(`${stored} ops stored, ${repeated} of them before`);
if (error !== null) console.warn(`pushing the others later: ${error.message}`);

// Waits until the ops are in the documents.
const page = await fold.documents('groceries', 'item', { minSeq: highestSeq });
me.saw(page);
for (const { id, fields } of page.documents) console.log(`${id}: ${fields.title}`);
