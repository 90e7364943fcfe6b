import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { type Printed, printedBy } from '../testing/printed.ts';

/** Runs the command on a fold-worker that has a row and a document for each customer. */
async function run(line: string, customers: readonly string[], { hasFailingPage = false } = {}): Promise<Printed> {
  const rows = customers.map((customer) => ({ customer, count: -1 }));
  const documents = rows.map((body, nth) => ({ id: `d${nth}`, fields: { body }, versions: {} }));
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url = '' }) => {
    if (url.includes('/totals/')) return json(JSON.stringify({ rows }));
    if (!url.includes('/documents/') || url.includes('after=')) return { status: 403, body: '{}' };
    return json(JSON.stringify({ documents, next: hasFailingPage ? 'd0' : null, folded_through: 1 }));
  });
  return printedBy([...line.split(' '), '--fold', server.url]).finally(() => server.close());
}

test.each(['query calls usage', 'documents 0.calls calls'])(
  '%s --csv counts the cells that it changed',
  async (line) => {
    const changed = await run(`${line} --csv`, ['-5', '+4930123', '@bo', "'quoted", 'a,b']);
    expect(changed).toMatchObject({ code: 0, stdout: expect.stringContaining("'-5,-1") });
    expect(changed.stderr).toMatch(/^note: 3 cells got a leading '.*--json/m);
    expect((await run(`${line} --csv`, ['acme'])).stderr).not.toContain('leading');
    expect((await run(`${line} --json`, ['-5'])).stderr).not.toContain('leading');
  },
);

test('cells that were never printed are not reported', async () => {
  expect(await run('documents 0.calls calls --csv', ['-5'], { hasFailingPage: true })).toEqual({
    code: 4,
    stdout: '',
    stderr: expect.not.stringContaining('leading'),
  });
});
