import { execFileSync } from 'node:child_process';
import fs, { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { assertWritable, namesFile, writeObstacle } from './files.ts';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-files-'));
  chmodSync(folder, 0o755);
});
afterEach(() => rmSync(folder, { recursive: true }));

const NOBODY = 65_534;
const isRoot = process.getuid?.() === 0;

/** What a process of another user gets. It starts as root, because that user may not reach Node or the checkout. */
function obstacleOf(uid: number, file: string): string {
  const script = `import { writeObstacle } from '${pathToFileURL(path.join(__dirname, 'files.ts')).href}';
    process.setgroups([]);
    process.setgid(${uid});
    process.setuid(${uid});
    console.log(writeObstacle(process.argv[1]))`;
  const run = ['--no-warnings', '--input-type=module', '--eval', script, file];
  return execFileSync(process.execPath, run, { cwd: '/', encoding: 'utf8' }).trim();
}

it('OPS-2: there is no obstacle to files that can be written or created', () => {
  writeFileSync(path.join(folder, 'there'), '');
  expect(writeObstacle(folder, path.join(folder, 'there'), path.join(folder, 'not/there/yet'))).toBeNull();
});

it('OPS-2: the message names a file that stands where a folder is needed', () => {
  const file = path.join(folder, 'data');
  writeFileSync(file, '');
  const queue = path.join(file, 'queue', 'queue.sqlite');
  const message = `${queue} cannot be created: ${file} is a file, not a folder`;
  expect(() => assertWritable(queue)).toThrow(message);
});

(isRoot ? it : it.skip)(
  'OPS-2: for a path of another user, the message names its owner, our user and what to do (needs root)',
  () => {
    const data = path.join(folder, 'data');
    mkdirSync(data);
    chmodSync(data, 0o755);
    const told = `cannot be created: ${data} belongs to root, but this process runs as uid ${NOBODY}`;
    const [log, queue] = [path.join(data, 'relay.sqlite'), path.join(data, 'queue/queue.sqlite')];
    expect(obstacleOf(NOBODY, log)).toBe(
      `${log} ${told}: change the owner of the data folder (chown -R), or run the process as root`,
    );
    expect(obstacleOf(NOBODY, queue)).toBe(
      `${queue} ${told}: create ${data}/queue with that owner (chown), or run the process as root`,
    );
    chownSync(data, NOBODY, NOBODY);
    expect(obstacleOf(NOBODY, log)).toBe('null');
    chmodSync(data, 0o500);
    expect(obstacleOf(NOBODY, log)).toBe(
      `${log} cannot be created: ${data} is not writable by its own user: run chmod -R u+rwX on it`,
    );
  },
);

it('OPS-2: a read-only file system and missing permissions have different messages', () => {
  const told = (code: string): string | null => {
    const access = jest.spyOn(fs, 'accessSync').mockImplementation(() => {
      throw Object.assign(new Error(code), { code });
    });
    try {
      return writeObstacle(folder);
    } finally {
      access.mockRestore();
    }
  };
  expect(told('EROFS')).toBe(
    `${folder} is on a read-only file system: mount a writable volume there, or set TIDEMARK_DATA to a writable folder`,
  );
  expect(told('EACCES')).toBe(`${folder} is not writable by its own user: run chmod -R u+rwX on it`);
  expect(told('EIO')).toBeNull();
});

it('OPS-2: where a folder may not be searched, only an absolute path counts as the name of a file', () => {
  const denied = jest.spyOn(fs, 'lstatSync').mockImplementation(() => {
    throw Object.assign(new Error('permission denied'), { code: 'EACCES' });
  });
  const results = [path.join(folder, 'secret'), 'hunter2'].map(namesFile);
  denied.mockRestore();
  expect(results).toEqual([true, false]);
});
