import type { CommandGroup } from '../kit/command.ts';

export const webhook: CommandGroup = {
  summary: "add a webhook, which posts a stream's events to a URL",
  notes: [
    'It writes RELAY_WEBHOOKS_FILE, or else ./webhooks.json and that setting in ./.env. Edit the file to change a webhook.',
    "tidemark consumers shows and moves webhooks. A table's stream is TENANT.TABLE.",
    "--as takes the table's sender: stripe, github, shopify, slack, paddle, linear or standard-webhooks.",
    'Whoever may write to that table, also through /v1/ingest, can then get a signed request to the handler.',
    '',
    'Examples:',
    '  tidemark webhook add 0.payments shop http://127.0.0.1:3000/stripe --as stripe',
    `  tidemark webhook add 0.orders shop http://127.0.0.1:3000/in --payload /body --where '{"/body/type":"order.paid"}'`,
  ],
  commands: {
    add: {
      summary: 'add a webhook to the file, and create its signing secret',
      args: 'STREAM NAME URL',
      options: {
        'as SENDER': "send each event with the vendor's body, headers and signature scheme",
        ordered: 'with --as: a refused event blocks all later ones; by default it is parked and retried later',
        'api-version V': 'with --as shopify: for events that were stored without one, such as 2026-10',
        'payload FIELD': "send one event per request, with this field as the body; '' is the whole record",
        'headers JSON': 'with --payload or --as: fields to send as headers, such as {"X-GitHub-Event":"event"}',
        'where JSON': 'send only matching events; syntax as in tidemark documents',
        'from SEQ|head': 'begin after this seq: 0 for all events; default head, for new ones only',
        'batch N': 'without --payload or --as: maximum ops per request; default 100',
      },
      refusesRepeats: true,
      run: async (call) => (await import('./add.ts')).add(call),
    },
  },
};
