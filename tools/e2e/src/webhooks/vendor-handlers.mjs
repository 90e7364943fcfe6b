// Handlers that use each vendor's library with its defaults, and know nothing of Tidemark. They call no service.
// Usage: node vendor-handlers.mjs PORT SECRETS, where SECRETS plus a vendor's name is the file with its secret.
import { readFileSync } from 'node:fs';
import { LinearWebhookClient } from '@linear/sdk/webhooks';
import { createNodeMiddleware, Webhooks } from '@octokit/webhooks';
import { Paddle } from '@paddle/paddle-node-sdk';
import '@shopify/shopify-api/adapters/node';
import { shopifyApi } from '@shopify/shopify-api';
import bolt from '@slack/bolt';
import express from 'express';
import Stripe from 'stripe';

const [port, secrets] = process.argv.slice(2);
const secretOf = (vendor) => readFileSync(secrets + vendor, 'utf8').trim();
const handled = { stripe: [], github: [], shopify: [], slack: [], paddle: [], linear: [] };
const text = express.text({ type: 'application/json' });
const app = express();
app.get('/handled', (_, response) => response.json(handled));

app.post('/stripe', text, (request, response) => {
  const event = Stripe.webhooks.constructEvent(request.body, request.get('stripe-signature'), secretOf('stripe'));
  handled.stripe.push({ id: event.id, body: request.body });
  response.end();
});

const github = new Webhooks({ secret: secretOf('github') });
github.on('push', ({ id, payload }) => handled.github.push({ id, payload }));
app.use(createNodeMiddleware(github, { path: '/github' }));

const shopify = shopifyApi({
  apiKey: 'key',
  apiSecretKey: secretOf('shopify'),
  hostName: '127.0.0.1',
  apiVersion: '2026-10',
  isEmbeddedApp: false,
});
app.post('/shopify', text, async (request, response) => {
  const {
    valid,
    hmac: _hmac,
    ...fields
  } = await shopify.webhooks.validate({ rawBody: request.body, rawRequest: request });
  if (valid) handled.shopify.push({ id: fields.webhookId, ...fields, body: request.body });
  response.sendStatus(valid ? 200 : 401);
});

const receiver = new bolt.ExpressReceiver({ signingSecret: secretOf('slack'), endpoints: '/slack', app });
const slack = new bolt.App({
  receiver,
  authorize: async () => ({ botId: 'B1' }),
  clientOptions: { slackApiUrl: `http://127.0.0.1:${port}/unused/` },
});
slack.event('app_mention', async ({ body, event }) => handled.slack.push({ id: body.event_id, event }));

const paddle = new Paddle('key');
app.post('/paddle', text, async (request, response) => {
  const event = await paddle.webhooks.unmarshal(request.body, secretOf('paddle'), request.get('paddle-signature'));
  handled.paddle.push({ id: event.eventId, body: request.body });
  response.end();
});

const linear = new LinearWebhookClient(secretOf('linear')).createHandler();
linear.on('Issue', ({ data }) => handled.linear.push(data));
app.post('/linear', linear);

app.listen(Number(port), '127.0.0.1');
