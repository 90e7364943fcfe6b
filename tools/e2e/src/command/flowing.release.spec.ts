import { SECRET, githubHeaders } from '@tidemark/ingest/testing';
import { SenderSite, TOKEN } from '../senders/sender-site.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { startRefusingReceiver } from '../testing/refusing-receiver.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';
import { eventually } from '../testing/eventually.ts';

test('status and doctor name webhooks that get neither in nor out, and are clean once that is fixed', async () => {
  await buildServices();
  const site = await SenderSite.create();
  const { urls, env, folder } = site;
  const tidemark = operatorCommand('tidemark', { ...env, TIDEMARK_TOKEN: TOKEN });
  const deliver = (secret: string) =>
    fetch(`${urls.ingest}/v1/in/0/hooks`, { method: 'POST', headers: githubHeaders('d', '{}', secret), body: '{}' });
  const receiver = await startRefusingReceiver(folder, '0.hooks');
  receiver.reply.status = 500;
  const relay = new ServiceProcess('relay', { ...env, RELAY_WEBHOOKS_FILE: receiver.file });
  try {
    site.write('secrets/hooks', SECRET);
    site.write('tables/0/tables/hooks.json', { sender: { format: 'github', secret: 'hooks' } });
    await Promise.all([relay.listening(), site.start('ingest', 'fold-worker')]);
    for (const secret of [SECRET, 'wrong', 'wrong', 'wrong']) await deliver(secret);
    const named = /0\.hooks has refused its last 3.*crm of 0\.hooks has 1 op waiting.* 500/s;
    await eventually(async () => expect((await tidemark('status')).stdout).toMatch(named));
    expect(await tidemark('doctor', '--strict')).toMatchObject({ code: 1, stdout: expect.stringMatching(named) });

    await deliver(SECRET);
    expect((await tidemark('erase', '0.hooks', '--yes')).stderr).toMatch(
      /crm of 0\.hooks will never get 1 .*\n.*delete the op ids/,
    );
    expect(await tidemark('doctor', '--strict')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(' 0 warnings'),
    });
  } finally {
    await relay.destroy();
    await Promise.all([receiver.close(), site.remove()]);
  }
}, 120_000);
