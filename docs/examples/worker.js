import { DatabaseSync } from 'node:sqlite';
import { connectConsumer, valueOf } from 'tidemark/client';

const [url = 'http://127.0.0.1:8787', file = 'sales.sqlite'] = process.argv.slice(2);
const db = new DatabaseSync(file, { timeout: 5000 });
db.exec('CREATE TABLE IF NOT EXISTS handled (op_id TEXT PRIMARY KEY)');
db.exec('CREATE TABLE IF NOT EXISTS sales (product TEXT PRIMARY KEY, pieces INTEGER NOT NULL)');
const remember = db.prepare('INSERT INTO handled VALUES (?) ON CONFLICT DO NOTHING');
const add = db.prepare('INSERT INTO sales VALUES (?, ?) ON CONFLICT DO UPDATE SET pieces = pieces + excluded.pieces');

// A page may come again. So the effect of an op is stored in one transaction with its id.
function handle({ ops }) {
  db.exec('BEGIN IMMEDIATE'); // If anything throws, the process ends, and SQLite rolls back.
  for (const op of ops) {
    if (remember.run(op.opId).changes === 0) continue;
    const { product, pieces } = valueOf(op);
    add.run(product, pieces);
  }
  db.exec('COMMIT');
}

const stop = new AbortController();
process.once('SIGTERM', () => stop.abort());
const relay = connectConsumer({ url });
await relay.consume('0.orders', 'sales', handle, { from: 0, signal: stop.signal });
