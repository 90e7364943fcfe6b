// Sends a test delivery to the table `repository`, signed as GitHub signs it.
import { readFileSync } from 'node:fs';
import { sign } from '@octokit/webhooks-methods';

const [secret] = readFileSync('secrets/0.repository', 'utf8').match(/(?<=^\s*)[^#\s]\S*/m); // skips comments
const body = JSON.stringify({ ref: 'refs/heads/main' });
const headers = {
  'content-type': 'application/json',
  'x-github-delivery': '0b989ba4-242f-11e5-81e1-c7b6966d2516',
  'x-github-event': 'push',
  'x-hub-signature-256': await sign(secret, body),
};
const response = await fetch(`${process.env.INGEST}/v1/in/0/repository`, { method: 'POST', headers, body });
console.log(response.status, await response.text());
