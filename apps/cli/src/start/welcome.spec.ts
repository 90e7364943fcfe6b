import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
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
  ['0/tables/events.json', '{,}', /^ {2}tidemark table add NAME --from FILE\n {2}tidemark doctor\n$/],
])('start offers commands that work with %s as %s', async (name, text, expected) => {
  expect(await offered(name, text)).toMatch(expected);
});
