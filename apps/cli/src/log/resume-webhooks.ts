import type { Resumed } from '@tidemark/wire/responses';
import type { Command } from '../kit/command.ts';
import { targetOf, targetOptions } from '../context/contexts.ts';
import { say, sayJson } from '../kit/terminal.ts';

export const resumeWebhooks: Command = {
  summary: 'after a restore or failover: mark this log as production, resuming its webhooks',
  options: targetOptions('relay'),
  notes: [
    'Until then a copied log sends no webhooks. Never run it in a restore drill.',
    'Example:',
    '  tidemark log resume-webhooks --relay http://127.0.0.1:8787',
  ],
  async run(call) {
    const api = targetOf(call).api('relay');
    const { resumed } = await api.request<Resumed>('POST', '/v1/log/resume-webhooks');
    if (call.json) sayJson({ resumed });
    else say(resumed ? 'webhooks continue within 10 seconds' : "nothing was changed: this log's webhooks are not held");
  },
};
