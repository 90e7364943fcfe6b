// An ordinary webhook handler, which knows nothing of Tidemark. With --once it exits after the first event.
// Usage: node handler.mjs PORT SECRET_FILE [--once]
import { readFileSync } from 'node:fs';
import express from 'express';
import { Webhook } from 'svix';

const [port, secretFile, option] = process.argv.slice(2);
const [secret] = readFileSync(secretFile, 'utf8').match(/(?<=^\s*)[^#\s]\S*/m); // skips comments
const webhook = new Webhook(secret);

// A real handler keeps these ids in its database, and stores each in one transaction with the effects of its event.
const handled = new Set();

const app = express();
app.post('/in', express.raw({ type: 'application/json' }), (request, response) => {
  try {
    webhook.verify(request.body, request.headers);
  } catch {
    return response.sendStatus(401);
  }
  const event = JSON.parse(request.body);
  const id = request.get('svix-id');
  if (!handled.has(id)) console.log(event.type, JSON.stringify(event.data));
  handled.add(id);
  return response.status(204).end(() => option === '--once' && process.exit());
});
app.listen(Number(port), '127.0.0.1');
