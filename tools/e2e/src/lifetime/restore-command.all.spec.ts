import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { someOps } from '@tidemark/op-store/testing';
import { ask, pullAll, push } from '../testing/http.ts';
import { eagerRetention, start, untilFloor } from '../testing/lifetime-drill.ts';
import { newFolder } from '../testing/lifetime-places.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { buildServices } from '../testing/service-process.ts';

const CASE_MS = 120_000;
beforeAll(buildServices, CASE_MS);

const tidemark = (env: NodeJS.ProcessEnv, ...args: string[]) =>
  operatorCommand('tidemark', { ...process.env, ...env })(...args);

const pushTen = (relay: string, prefix: string) => push(relay, 's', someOps(10, prefix));
const idsOf = (...prefixes: string[]) => prefixes.flatMap((prefix) => someOps(10, prefix).map(({ opId }) => opId));
const idsIn = async (relay: string) => (await pullAll(relay, 's')).ops.map(({ op_id }) => op_id);
const refused = (why: string) => ({ code: 1, stderr: expect.stringContaining(why) });

function contentOf(folder: string): Record<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const files = names.filter((name) => statSync(path.join(folder, name)).isFile());
  const digestOf = (name: string) =>
    createHash('sha256')
      .update(readFileSync(path.join(folder, name)))
      .digest('hex');
  return Object.fromEntries(files.map((name) => [name, digestOf(name)]));
}

test(
  'LIF-16, LIF-24: restore refuses slips, leaves the backup as it is, and lets lost events be posted again',
  async () => {
    const env = eagerRetention();
    const data = env.TIDEMARK_DATA!;
    const backup = path.join(newFolder(), 'backup');
    const [relay, ingest] = await Promise.all([start('relay', env), start('ingest', env)]);
    const postEvent = (url: string, id: string) =>
      ask(`${url}/v1/ingest?table=events`, JSON.stringify({ event_id: id }));
    await postEvent(ingest.url, 'before');
    await pushTen(relay.url, 'a');
    const made = await tidemark(env, 'backup', backup);
    expect(made).toMatchObject({ code: 0, stdout: expect.stringContaining('copy it too, after the log') });
    const content = contentOf(backup);
    await pushTen(relay.url, 'b');
    while (!JSON.stringify(await ask(`${relay.url}/v1/log/readers`)).includes('"floor":19'))
      await pushTen(relay.url, 'b');
    await postEvent(ingest.url, 'lost');

    const elsewhere = { ...env, TIDEMARK_DATA: path.join(newFolder(), 'data') };
    expect(await tidemark(elsewhere, 'restore', backup)).toMatchObject(refused('would lose its archive'));
    expect(await tidemark(env, 'restore', backup, '--replace', '--leave-archive')).toMatchObject(refused('is in use'));
    await Promise.all([relay.close(), ingest.close()]);
    // Only files that SQLite would apply to the copy are left, and the ids.
    for (const name of ['relay.sqlite', 'queue']) rmSync(path.join(data, name), { recursive: true });
    expect(await tidemark(env, 'restore', backup)).toMatchObject(refused('relay.sqlite-wal'));
    await expect(start('relay', { ...env, TIDEMARK_DATA: backup })).rejects.toThrow('is a backup');

    const restored = await tidemark(env, 'restore', backup, '--replace');
    expect(restored).toMatchObject({ code: 0, stdout: expect.stringContaining('ops appended from it: 9') });
    expect(restored.stdout).toContain('findings: 0');
    expect(contentOf(backup)).toEqual(content);
    const [next, nextIngest] = await Promise.all([start('relay', env), start('ingest', env)]);
    expect(await idsIn(next.url)).toEqual(idsOf('a', 'b').slice(0, -1));
    for (const id of ['before', 'lost']) expect(await postEvent(nextIngest.url, id)).toEqual({ ok: true });
    expect(await postEvent(nextIngest.url, 'lost')).toEqual({ duplicate: true });
    expect(await ask(`${next.url}/v1/intake?wait=20`)).toEqual({ pending: 0 });
    const events = (await pullAll(next.url, '0.events')).ops.map(({ value }) => JSON.parse(value).event_id);
    expect(events).toEqual(['before', 'lost']);
  },
  CASE_MS,
);

test(
  'LIF-24: a wrong erasure is undone from a backup and the copy of its archive, as the manual says',
  async () => {
    const env = eagerRetention();
    const [backup, archiveCopy] = [path.join(newFolder(), 'backup'), path.join(newFolder(), 'archive')];
    const [relay, ingest] = await Promise.all([start('relay', env), start('ingest', env)]);
    const events = Array.from({ length: 10 }, (_, nth) => ({ event_id: `e${nth}` }));
    await ask(`${ingest.url}/v1/ingest?table=events`, JSON.stringify(events));
    await untilFloor(relay.url, 9);
    // Only now, because a fold holds the ops until it reports.
    const fold = await start('fold-worker', env);
    const documents = async (seq: number) => {
      const list = `${fold.url}/v1/streams/0.events/documents/events?min_seq=${seq}&wait=30`;
      return (await ask<{ documents: { id: string; fields: unknown }[] }>(list)).documents.map(({ id, fields }) => [
        id,
        fields,
      ]);
    };
    const before = await documents(10);
    expect(await tidemark(env, 'backup', backup)).toMatchObject({ code: 0 });
    // A temporary file of the relay would vanish during the copy.
    cpSync(fileURLToPath(env.TIDEMARK_ARCHIVE!), archiveCopy, {
      recursive: true,
      filter: (file) => !file.endsWith('.unfinished'),
    });
    const content = [contentOf(backup), contentOf(archiveCopy)];
    const urls = ['--relay', relay.url, '--fold', fold.url];
    expect(await tidemark({}, 'erase', '0.events', '--yes', ...urls)).toMatchObject({ code: 0 });
    expect(await documents(10)).toEqual([]);

    const undo = { ...env, TIDEMARK_DATA: path.join(newFolder(), 'undo'), TIDEMARK_ARCHIVE: `file://${archiveCopy}` };
    expect(await tidemark(undo, 'restore', backup, '--leave-archive')).toMatchObject({ code: 0 });
    const copy = await start('relay', undo);
    const file = path.join(newFolder(), 'events.ndjson');
    writeFileSync(file, (await tidemark({}, 'pull', '0.events', '--json', '--relay', copy.url)).stdout);
    expect(await tidemark({}, 'push', '0.events', file, '--relay', relay.url)).toMatchObject({ code: 0 });
    expect([before.length, await documents(20)]).toEqual([10, before]);
    expect([contentOf(backup), contentOf(archiveCopy)]).toEqual(content);
  },
  CASE_MS,
);

test('LIF-24: a drill that fails names a command that still leaves the archive alone', async () => {
  const data = newFolder();
  writeFileSync(path.join(data, 'relay.sqlite'), 'This is not a database. '.repeat(200));
  const failed = await tidemark({ TIDEMARK_DATA: data }, 'restore', '--in-place', '--leave-archive');
  expect(failed).toMatchObject(refused('continue with: tidemark restore --in-place --leave-archive'));
});
