// An ordinary Stripe handler, which knows nothing of Tidemark. With --once it exits after the first event.
// Usage: node stripe-handler.mjs PORT SECRET_FILE [--once]
import { readFileSync } from 'node:fs';
import express from 'express';
import Stripe from 'stripe';

const [port, secretFile, option] = process.argv.slice(2);
const [secret] = readFileSync(secretFile, 'utf8').match(/(?<=^\s*)[^#\s]\S*/m); // skips comments

const app = express();
app.post('/stripe', express.raw({ type: 'application/json' }), (request, response) => {
  let event;
  try {
    event = Stripe.webhooks.constructEvent(request.body, request.get('stripe-signature'), secret);
  } catch {
    return response.sendStatus(400);
  }
  console.log(event.id, event.type, event.data.object.id);
  return response.status(204).end(() => option === '--once' && process.exit());
});
app.listen(Number(port), '127.0.0.1');
