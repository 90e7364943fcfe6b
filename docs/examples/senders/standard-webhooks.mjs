// Sends a test delivery to the table `hooks`, signed by the library of Standard Webhooks.
import { readFileSync } from 'node:fs';
import { Webhook } from 'standardwebhooks';

const [secret] = readFileSync('secrets/0.hooks', 'utf8').match(/(?<=^\s*)[^#\s]\S*/m); // skips comments
const [id, now, body] = ['msg_1', new Date(), JSON.stringify({ type: 'user.created' })];
const headers = {
  'content-type': 'application/json',
  'webhook-id': id,
  'webhook-timestamp': String(Math.floor(now.getTime() / 1000)),
  'webhook-signature': new Webhook(secret).sign(id, now, body),
};
const response = await fetch(`${process.env.INGEST}/v1/in/0/hooks`, { method: 'POST', headers, body });
console.log(response.status, await response.text());
