import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { programTests } from '@tidemark/tools-services/testing';
import { Deployment } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

const PROGRAM = `
import json, sys
from send_batch import send
print(json.dumps([send(sys.argv[1], "unused", batch) for batch in json.loads(sys.argv[2])]))`;

const pythonTest = programTests('python3');
const site = new Deployment(null, root);

beforeAll(async () => {
  await buildServices();
  site.set({ TIDEMARK_DATA: site.folder, TIDEMARK_TABLES_DIR: site.path('tables') });
  site.saveTable('orders', { require_id: true });
  await site.start(['ingest']);
}, 120_000);
afterAll(() => site.remove());

pythonTest('the example sender returns each event that was not stored, and no equal retry', async ({ file }) => {
  const [placed, paid] = ['placed', 'paid'].map((type) => ({ event_id: 'o-1', type }));
  const [other, withoutId] = [{ event_id: 'o-2', type: 'placed' }, { type: 'placed' }];
  const batches = [[placed], [placed], [other, paid, withoutId]];
  const args = ['-B', '-c', PROGRAM, `${site.urls.ingest}/v1/ingest?table=orders`, JSON.stringify(batches)];
  const options = { cwd: path.join(root, 'docs/examples'), env: { PATH: process.env.PATH } };
  const { stdout } = await promisify(execFile)(file, args, options);
  const failed = [
    [paid, 'another event has its id'],
    [withoutId, expect.stringContaining('event_id')],
  ];
  expect(JSON.parse(stdout)).toEqual([[], [], failed]);
});
