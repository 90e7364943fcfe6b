import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { SERVICES } from '../kit/addresses.ts';
import type { Call } from '../kit/command.ts';
import { welcome } from './welcome.ts';

/** What `start` offers to try with this one file in the folder of tables. */
async function offered(name: string, text: string): Promise<string | undefined> {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-welcome-'));
  mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
  writeFileSync(path.join(folder, name), text);
  const write = jest.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    await welcome({ json: false, host: { isScript: false } } as Call, { TIDEMARK_TABLES_DIR: folder }, []);
    return write.mock.calls.join('').split('Try:\n')[1];
  } finally {
    write.mockRestore();
    rmSync(folder, { recursive: true });
  }
}

test.each([
  ['0/tables/events.json', '{}', /^ {2}curl .*table=events/],
  ['0/tables/events.json', '{"id_field":"no"}', /^ {2}tidemark ingest FILE --table events --wait\n/],
  ['acme/tables/rides.json', '{}', /--table rides --tenant acme --wait\n {2}tidemark documents acme\.rides\n$/],
  ['0/tables/events.json', '{"documents":false}', /--wait\n {2}tidemark pull 0\.events --limit 10\n$/],
  [
    '0/tables/events.json',
    '{"documents":false,"totals":{"per_user":{"by":["user"]}}}',
    /--wait\n {2}tidemark documents 0\.events per_user\n$/,
  ],
  ['0/tables/events.json', '{,}', /^ {2}tidemark table add NAME --from FILE\n {2}tidemark doctor\n$/],
])('start offers commands that work with %s as %s', async (name, text, expected) => {
  expect(await offered(name, text)).toMatch(expected);
});

test.each([
  [{}, './data'],
  [{ TIDEMARK_STORE: 'postgres' }, 'postgres'],
  [{ TIDEMARK_BROKER: 'nats' }, 'nats and ./data'],
])('with %j, start says that the data is in %s', async (env, places) => {
  const write = jest.spyOn(process.stdout, 'write').mockReturnValue(true);
  await welcome({ json: false, host: { isScript: false } } as Call, env, []);
  const printed = write.mock.calls.join('');
  write.mockRestore();
  expect(printed).toContain(`data in ${places}, logs in ./data/logs; Ctrl-C stops\n`);
});

test('a folder of tables that can no longer be read gives a warning, and no error that would stop the services', async () => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-welcome-'));
  rmSync(folder, { recursive: true });
  const stdout = jest.spyOn(process.stdout, 'write').mockReturnValue(true);
  const stderr = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    await welcome({ json: false, host: { isScript: false } } as Call, { TIDEMARK_TABLES_DIR: folder }, [
      SERVICES.relay,
    ]);
    expect(stdout.mock.calls.join('')).toContain('http://127.0.0.1:8787');
    expect(stderr.mock.calls.join('')).toMatch(/^the services are running, but .*ENOENT.*tidemark doctor/);
  } finally {
    jest.restoreAllMocks();
  }
});
