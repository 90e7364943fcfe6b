import path from 'node:path';
import { connectIngest, worldOf } from '@tidemark/libs-client';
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
    /reads are refused, because .* reducers that this worker does not have \(.*task \d+\): set FOLD_REDUCERS/;
  await launcher.complains(new RegExp(`^fold-worker: ${warning.source}`, 'm'));
  expect(await ask(`${site.urls.fold}/readyz`)).toMatchObject({
    status: 'ok',
    warnings: [expect.stringMatching(warning)],
  });
});
