import type { Resumed } from '@tidemark/wire/responses';
import type { Command } from '../kit/command.ts';
import { targetOf, targetOptions } from '../context/contexts.ts';
import { say, sayJson } from '../kit/terminal.ts';

export const resumeWebhooks: Command = {
  summary: 'after a restore or failover: declare this log to be production, so that its webhooks send again',
  options: targetOptions('relay'),
  notes: [
    'A copy of a log calls no receiver until this has run. Never run it on the copy of a drill.',
    'Example:',
    '  tidemark log resume-webhooks --relay http://127.0.0.1:8787',
  ],
  async run(call) {
    const api = targetOf(call).api('relay');
    const { resumed } = await api.request<Resumed>('POST', '/v1/log/resume-webhooks');
    if (call.json) sayJson({ resumed });
    else
      say(resumed ? 'webhooks go on within 10 seconds' : 'nothing was changed: the webhooks of this log are not held');
  },
};
