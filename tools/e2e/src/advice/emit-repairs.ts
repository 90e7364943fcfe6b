// Repairs that concern projections. Here the webhook gets what a projection emits, which is one record for each call.
import { rmSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { untilPasses } from '../testing/deployment.ts';
import { current } from '../testing/release.ts';
import type { DeliveringSite } from './delivering-site.ts';
import type { DeliveryRepair } from './delivery-repairs.ts';

const EMITTED = '0.spent_emitted';
const SPENT = `{ kind: 'spent', table: 'calls', key: ({ data }) => data.customer,
  fold: (ids, { id }) => [...(ids ?? []), id], emit: ({ data }) => ({ event_id: data.after.at(-1) }) }`;
const RETIRED = "{ kind: 'retired', table: 'calls', key: () => 'all', fold: () => 1 }";

export const EMIT_REPAIRS: readonly DeliveryRepair[] = [
  {
    title: 'a former table under the name of the emitted one',
    message: /did not come from 0.calls: rename the projection, or run tidemark erase 0.spent_emitted/,
    prepare(site) {
      emitToWebhook(site, SPENT);
      site.saveTable('spent_emitted', {});
    },
    async damage(site) {
      site.table = 'spent_emitted';
      await site.sendCalls('erased', 1);
      site.table = 'calls';
      await site.untilDelivered();
      rmSync(site.path('tables/0/tables/spent_emitted.json'));
      await site.sendCalls('held', 2);
      return site.untilDoctorSays('did not come from');
    },
    async follow(site) {
      await site.tidemark('erase', EMITTED, '--yes');
      await untilSpent(site, ['held-0', 'held-1']);
    },
    erased: ['erased-0'],
  },
  {
    title: 'an erasure that failed before the emitted records',
    message: /not all that its projections have emitted: erase it again/,
    prepare: (site) => emitToWebhook(site, SPENT),
    async damage(site) {
      await sendToErase(site);
      using log = new DatabaseSync(site.path('data/relay.sqlite'), { timeout: 10_000 });
      log.exec(`CREATE TRIGGER failure BEFORE INSERT ON stream_erasures WHEN NEW.stream_id = '${EMITTED}'
        BEGIN SELECT RAISE(ABORT, 'the disk has failed'); END`);
      expect((await eraseCalls(site)).headers.get('tidemark-outcome')).toBe('partly');
      log.exec('DROP TRIGGER failure');
      // The message of an internal error is only logged.
      return untilPasses(async () => {
        const logged = site.service('relay').warnings().join();
        expect(logged).toContain('the disk has failed');
        return logged;
      });
    },
    async follow(site) {
      expect((await eraseCalls(site)).status).toBe(200);
      await site.sendCalls('later', 1);
      await expectOnlyLaterCalls(site, ['later-0']);
    },
    erased: ['erased-0', 'erased-1'],
  },
  {
    title: 'a projection that was renamed',
    message: /no projection emits to spent_emitted[^]*create the webhook for its KIND_emitted, from 0/,
    prepare: (site) => emitToWebhook(site, SPENT),
    async damage(site) {
      await site.sendCalls('early', 2);
      await untilSpent(site, ['early-0', 'early-1']);
      await site.untilDelivered();
      emitToWebhook(site, SPENT.replace('spent', 'used'));
      await site.switchTo(current, ['fold-worker']);
      await untilPasses(() => site.get('fold-worker', '/v1/streams/0.calls/documents/used/acme'));
      await site.sendCalls('unheard', 2);
      return site.untilDoctorSays('gets no more records of 0.calls');
    },
    async follow(site) {
      site.defineWebhook({ stream: '0.used_emitted' });
      await untilPasses(() => site.get('relay', '/v1/streams/0.used_emitted/consumers/crm'));
      await site.tidemark('consumers', 'remove', EMITTED, 'crm');
      expect((await site.run('status')).stdout).not.toContain('no more records');
    },
  },
  {
    title: 'a projection that was removed after a deletion',
    message: /delete its states with tidemark fold remove retired/,
    prepare(site) {
      site.enableRetention();
      emitToWebhook(site, SPENT, RETIRED);
    },
    async damage(site) {
      await site.sendCalls('deleted', 2);
      await site.deleteOps('0.calls');
      emitToWebhook(site, SPENT);
      site.set({ FOLD_SAME_CODE: (await site.tidemark('fold', 'same-code')).trim().split('=')[1] });
      await site.switchTo(current, ['fold-worker']);
      await site.sendCalls('held', 1);
      return site.untilDoctorSays('fold remove');
    },
    async follow(site) {
      await site.tidemark('fold', 'remove', 'retired');
      await untilSpent(site, ['deleted-0', 'deleted-1', 'held-0']);
    },
  },
];

function emitToWebhook(site: DeliveringSite, ...projections: string[]): void {
  site.set({ FOLD_REDUCERS: site.write('module.mjs', `export default { projections: [${projections.join()}] };`) });
  site.set({ FOLD_SWEEP_SECS: '10' });
  site.define({ ordered: true });
  site.defineWebhook({ stream: EMITTED });
}

async function sendToErase(site: DeliveringSite): Promise<void> {
  await site.sendCalls('erased', 2);
  await untilSpent(site, ['erased-0', 'erased-1']);
  await site.untilDelivered();
}

/** Erases the table as an application does, through the relay alone. */
const eraseCalls = (site: DeliveringSite): Promise<Response> =>
  fetch(`${site.urls.relay}/v1/streams/0.calls`, { method: 'DELETE' });

async function expectOnlyLaterCalls(site: DeliveringSite, ids: readonly string[]): Promise<void> {
  await untilSpent(site, ids);
  expect((await site.tidemark('pull', EMITTED)).match(/(erased|held|later)-\d/g)).toEqual(ids);
}

/** A record is stored before its state, so these calls have emitted too. */
async function untilSpent(site: DeliveringSite, ids: readonly string[]): Promise<void> {
  await untilPasses(async () =>
    expect(await site.get('fold-worker', '/v1/streams/0.calls/documents/spent/acme')).toHaveProperty(
      'fields.body',
      ids,
    ),
  );
}
