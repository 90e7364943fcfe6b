// A Bolt app with several workspaces. Bolt returns 401 for one without a file in ./installed.
// Usage: node bolt-handler.mjs PORT SECRET_FILE. It prints the id of each event that it handles.
import { readFileSync } from 'node:fs';
import bolt from '@slack/bolt';

const [port, secretFile] = process.argv.slice(2);
const app = new bolt.App({
  signingSecret: readFileSync(secretFile, 'utf8').trim(),
  authorize: async ({ teamId }) => ({ botId: readFileSync(`installed/${teamId}`, 'utf8') }),
  clientOptions: { slackApiUrl: `http://127.0.0.1:${port}/unused/` },
});
app.event('app_mention', async ({ body }) => console.log(body.event_id));
await app.start({ port: Number(port), host: '127.0.0.1' });
console.log('listening');
