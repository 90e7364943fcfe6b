// Sends three purchases as signed webhooks (Standard Webhooks), and the first one a second time.
// Usage: node purchases.mjs URL SECRET_FILE
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';

const [url, secretFile] = process.argv.slice(2);
const [secret] = readFileSync(secretFile, 'utf8').match(/(?<=^\s*)[^#\s]\S*/m); // skips comments
const key = Buffer.from(secret.replace(/^whsec_/, ''), 'base64');

async function send(id, data) {
  const body = JSON.stringify({ type: 'purchase.completed', data });
  const timestamp = String(Math.floor(Date.now() / 1000));
  const signature = createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64');
  const headers = {
    'content-type': 'application/json',
    'webhook-id': id,
    'webhook-timestamp': timestamp,
    'webhook-signature': `v1,${signature}`,
  };
  const response = await fetch(url, { method: 'POST', headers, body });
  console.log(id, response.status, await response.text());
  if (!response.ok) process.exit(1);
}

await send('msg_1', { customer: 'acme', amount: 0.1 });
await send('msg_2', { customer: 'acme', amount: 0.2 });
await send('msg_3', { customer: 'globex', amount: 12.5 });
await send('msg_1', { customer: 'acme', amount: 0.1 });
