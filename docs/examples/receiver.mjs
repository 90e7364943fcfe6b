// Receives the webhooks of a relay, and prints each op once. With --once it exits after the first batch.
// Usage: node receiver.mjs PORT SECRET_FILE [--once]
import { createHmac, timingSafeEqual } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';

const [port, secretFile, option] = process.argv.slice(2);
const [secret] = readFileSync(secretFile, 'utf8').match(/(?<=^\s*)[^#\s]\S*/m); // skips comments
const key = Buffer.from(secret.replace(/^whsec_/, ''), 'base64');

// A real receiver keeps these ids in its database, and stores each in one transaction with the effects of its batch.
const handled = new Set();

function isSigned({ 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': signatures = '' }, body) {
  const digest = createHmac('sha256', key).update(`${id}.${timestamp}.`).update(body).digest('base64');
  const expected = Buffer.from(`v1,${digest}`);
  const matches = (given) => given.length === expected.length && timingSafeEqual(given, expected);
  const isRecent = Math.abs(Date.now() / 1000 - Number(timestamp)) <= 300;
  return isRecent && signatures.split(' ').some((signature) => matches(Buffer.from(signature)));
}

async function receive(request, response) {
  const body = await buffer(request);
  if (!isSigned(request.headers, body)) return response.writeHead(401).end();
  const id = request.headers['webhook-id'];
  if (!handled.has(id)) {
    const { stream, ops } = JSON.parse(body.toString());
    for (const { seq, op } of ops) console.log(stream, seq, op.value);
    handled.add(id);
  }
  return response.writeHead(204).end(() => option === '--once' && process.exit());
}

// A request that fails gets no response, so the relay sends it again.
const server = createServer((request, response) => receive(request, response).catch(() => response.destroy()));
server.listen(Number(port), '127.0.0.1');
