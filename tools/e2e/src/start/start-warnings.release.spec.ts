import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { connectIngest, worldOf } from '@tidemark/libs-client';
import { anOp } from '@tidemark/op-store/testing';
import { encodePush } from '@tidemark/wire';
import { ask } from '../testing/http.ts';
import { Launcher, type Site, newSite } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';

const TASKS = path.join(root, 'docs/examples/tasks.json');

let site: Site;
let launcher: Launcher;

beforeEach(async () => {
  site = await newSite();
});

afterEach(async () => {
  await launcher.destroy(site);
  site.remove();
});

async function post(id: string): Promise<void> {
  const ingest = connectIngest({ ...worldOf(globalThis), url: site.urls.ingest });
  await ingest.postOne(JSON.stringify({ event_id: id }));
}

test('OPS-8: npm start names the store that it waits for, and can be stopped meanwhile', async () => {
  const unused = await newSite();
  unused.remove();
  const database = `postgres://nobody@${new URL(unused.urls.relay).host}/none`;
  launcher = new Launcher({ ...site, env: { ...site.env, TIDEMARK_STORE: 'postgres', DATABASE_URL: database } });
  await launcher.complains(/^relay: DATABASE_URL: Postgres .* cannot be reached .*; retrying until it responds$/m);
  launcher.signal('SIGTERM');
  expect(await launcher.ended).toMatchObject({ code: 0, stdout: expect.stringMatching(/stopped\n$/) });
});

test('FLD-7: a start without the reducers of the last one says so on the terminal and in /readyz, with the cure', async () => {
  launcher = new Launcher({ ...site, env: { ...site.env, FOLD_REDUCERS: TASKS } });
  await launcher.says(new RegExp(`folds events and what ${TASKS} declares[^]*Try:`));
  await post('x1');
  await ask(`${site.urls.fold}/v1/streams/0.events/watermark?min_seq=1&wait=20`);
  launcher.signal('SIGTERM');
  expect(await launcher.ended).toMatchObject({ code: 0, stderr: '' });

  launcher = new Launcher(site);
  const warning =
    /some documents were folded with reducers that this worker does not have \(.*task \d+\).*set FOLD_REDUCERS/;
  await launcher.complains(new RegExp(`^fold-worker: ${warning.source}`, 'm'));
  expect(await ask(`${site.urls.fold}/readyz`)).toMatchObject({
    status: 'ok',
    warnings: [expect.stringMatching(warning)],
  });
});

test('FLD-7: a declaration that changed without a higher revision is on the terminal and in /readyz, with the cure', async () => {
  const file = path.join(site.folder, 'reducers.json');
  const start = (merge: string) => {
    const documents = { bill: { total: merge } };
    const ops = [{ when: {}, writes: [{ kind: 'bill', id: '{target_id}', set: { total: '{op_id}' } }] }];
    writeFileSync(file, JSON.stringify({ version: 1, domains: { bills: { revision: 3, documents, ops } } }));
    return new Launcher({ ...site, env: { ...site.env, FOLD_REDUCERS: file } });
  };
  launcher = start('last');
  await launcher.says(/Try:/);
  await ask(`${site.urls.relay}/streams/s/ops`, encodePush([anOp({ domain: 'bills' })]));
  await ask(`${site.urls.fold}/v1/streams/s/watermark?min_seq=1&wait=20`);
  launcher.signal('SIGTERM');
  expect(await launcher.ended).toMatchObject({ code: 0, stderr: '' });

  launcher = start('first');
  const warning =
    /reads are refused, because the declaration of domain "bills" changed, but its revision did not: raise the revision/;
  await launcher.complains(new RegExp(`^fold-worker: ${warning.source}`, 'm'));
  expect(await ask(`${site.urls.fold}/readyz`)).toMatchObject({ warnings: [expect.stringMatching(warning)] });
});
