// Sends a test delivery to the table `payments`, signed as Stripe signs it.
import { readFileSync } from 'node:fs';
import Stripe from 'stripe';

const [secret] = readFileSync('secrets/0.payments', 'utf8').match(/(?<=^\s*)[^#\s]\S*/m); // skips comments
const payload = JSON.stringify({ id: 'evt_1', type: 'invoice.paid', data: { object: { id: 'in_1' } } });
const signature = Stripe.webhooks.generateTestHeaderString({ payload, secret });
const headers = { 'content-type': 'application/json', 'stripe-signature': signature };
const response = await fetch(`${process.env.INGEST}/v1/in/0/payments`, { method: 'POST', headers, body: payload });
console.log(response.status, await response.text());
