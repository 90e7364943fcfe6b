import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { NO_SECRET_FILE } from '@tidemark/kernel/files';
import { ManualTime } from '@tidemark/kernel/testing';
import { connectSqliteInline } from '@tidemark/op-store/sqlite/testing';
import { someOps } from '@tidemark/op-store/testing';
import { openLog, openServiceViews, writerSettings } from './wiring.ts';

let folder: string;
beforeEach(() => void (folder = mkdtempSync(path.join(tmpdir(), 'tidemark-wiring-'))));
afterEach(() => rmSync(folder, { recursive: true }));

test("the log is opened by the relay's settings first, whatever the settings that it does not need say", async () => {
  const file = path.join(folder, 'log.sqlite');
  const { opStore } = await connectSqliteInline(file, new ManualTime());
  await opStore.append('s', someOps(3));
  await opStore.close();
  const env = {
    TIDEMARK_DATA: folder,
    RELAY_STORE: 'sqlite',
    RELAY_SQLITE_FILE: file,
    FOLD_OP_STORE: 'postgres',
    FOLD_SQLITE_FILE: path.join(folder, 'other.sqlite'),
    FOLD_VIEWS: 'none',
    FOLD_LEASE_SECS: 'long',
    DATABASE_URL: 'mysql://db',
    DATABASE_URL_FILE: path.join(folder, 'missing'),
  };
  const { database } = await openLog(env);
  expect(await database.head('s').finally(() => database.close())).toBe(3n);
  expect(await openServiceViews(env)).toBeNull();
  expect(await openServiceViews({ TIDEMARK_DATA: folder })).toBeNull();
});

test.each([
  [{}, 'relay.sqlite: set TIDEMARK_DATA to the data folder'],
  [{ RELAY_STORE: 'mysql' }, 'the log must be in sqlite, postgres or dynamodb, not in mysql'],
  [{ TIDEMARK_STORE: 'postgres' }, 'DATABASE_URL is not set'],
  [{ TIDEMARK_STORE: 'postgres', TIDEMARK_ARCHIVE: 'old' }, 'TIDEMARK_ARCHIVE: must be file:///absolute/path'],
])('with %j no log is opened: %s', async (env, message) => {
  await expect(openLog({ TIDEMARK_DATA: folder, ...env })).rejects.toThrow(message);
});

test('the command skips the comments of DATABASE_URL_FILE, as the services do', () => {
  const file = path.join(folder, 'url');
  writeFileSync(file, '# live\r\npostgres://db/live\r\n');
  expect(writerSettings({ TIDEMARK_STORE: 'postgres', DATABASE_URL_FILE: file }).DATABASE_URL).toBe(
    'postgres://db/live',
  );
  writeFileSync(file, '# live\n');
  expect(() => writerSettings({ DATABASE_URL_FILE: file })).toThrow(`${file}: has only comments`);
});

test('the command loads neither zod nor Nest nor a database client before a subcommand runs', () => {
  const script = `
    import { registerHooks } from 'node:module';
    registerHooks({
      resolve(name, context, next) {
        if (/^(zod|@nestjs|@aws-sdk|better-sqlite3|pg$|typeorm)/.test(name)) throw new Error('loaded ' + name);
        return next(name, context);
      },
    });
    await (await import('./main.ts')).main(['--help']);`;
  const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const;
  expect(execFileSync(process.execPath, ['--input-type=module', '--eval', script], options)).toContain('doctor');
});

test('OPS-2: a URL that is given in place of its file is not shown', async () => {
  const env = { TIDEMARK_STORE: 'postgres', DATABASE_URL_FILE: 'postgres://app:hunter2@db/app' };
  const error = new Error(`DATABASE_URL_FILE: ${NO_SECRET_FILE}`);
  expect(() => writerSettings(env)).toThrow(error);
  await expect(openLog(env)).rejects.toThrow(error);
});
