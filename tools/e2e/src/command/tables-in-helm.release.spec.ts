import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { programTests } from '@tidemark/tools-services/testing';
import yaml from 'yaml';
import { Deployment } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

const helmTest = programTests('helm');
const FILE = 'tables/0/tables/calls.json';
const SCRIPT = readFileSync(path.join(root, 'docs/examples/deploy/helm-upgrade.sh'), 'utf8');

helmTest(
  'a table with a filter and a void keeps its totals through Helm, and an old copy of its file is refused',
  async (helm) => {
    await buildServices();
    await using site = new Deployment(null, root);
    site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
    const usage = { where: { type: 'call', billable: true }, by: [], sum: ['price'] };
    site.saveTable('calls', { revision: 1, totals: { usage } });
    await site.start(['relay', 'ingest']);
    const body = [40, 1000].map((price) => ({ event_id: `call-${price}`, ...usage.where, price, model: '<large>' }));
    await site.post('ingest', '/v1/ingest?table=calls', { body });
    const end = new Date(Date.now() + 1);
    await until(() => new Date() > end);
    const entry = { where: { price: { lt: 5000, gt: 100 }, model: '<large>' }, arrived_to: end, reason: 'a bug' };
    const table = { revision: 2, totals: { usage }, void: [entry] };
    site.saveTable('calls', table);

    symlinkSync(path.join(root, 'docker'), site.path('docker'));
    const render = (script: string, values: object): string => {
      site.write('values.yaml', { preset: 'postgres', ...values });
      const line = script.replace('helm upgrade --install', `"${helm.file}" template`);
      const manifests = execFileSync('bash', ['-ec', line], { cwd: site.folder, encoding: 'utf8', stdio: 'pipe' });
      const objects = yaml.parseAllDocuments(manifests).map((document) => document.toJSON());
      return Object.values(objects.find((object) => object?.metadata.name === 'tidemark-tenants').data).join();
    };
    // The rest of the script waits for a cluster.
    const script = SCRIPT.slice(0, SCRIPT.indexOf(' --wait'));
    const asFile = render(script, {});
    const inValues = (content: object | string) =>
      render(/^helm .*/m.exec(script)![0], { tenants: { '0/tables/calls.json': content } });
    expect(() => inValues(table)).toThrow(/Helm may have changed `where`.*write the file as JSON text/);
    // Earlier charts sorted the keys and escaped the brackets, which must not count as a change of the table.
    const where = { billable: true, type: 'call' };
    const sorted = { ...entry, where: { model: '<large>', price: { gt: 100, lt: 5000 } } };
    const rewritten = JSON.stringify({ ...table, totals: { usage: { ...usage, where } }, void: [sorted] }).replace(
      '<large>',
      '\\u003clarge\\u003e',
    );
    const asValues = inValues(rewritten);
    expect(asFile).toBe(JSON.stringify(table));
    expect(asValues).toBe(rewritten);
    for (const text of [asFile, asValues]) {
      await site.stop(['fold-worker']);
      site.write(FILE, text);
      await site.start(['fold-worker']);
      expect(await site.tidemark('query', 'calls', 'usage', '--strict', '--json')).toBe(
        '{"count":1,"sum":{"price":40}}\n',
      );
    }
    expect(await site.get('fold-worker', '/v1/streams/0.calls/watermark')).toMatchObject({ epoch: 1, build: null });

    site.saveTable('calls', { revision: 1, totals: { usage } });
    const refusal = { code: 1, stderr: expect.stringMatching(/lacks an entry .*<large>/) };
    expect(await site.run('table', 'total', 'calls', 'other')).toMatchObject(refusal);
  },
  300_000,
);
