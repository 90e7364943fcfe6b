/** A restore of the log alone, whose views are therefore newer. aws/whole-product.ts does the same on DynamoDB. */
import { cpSync } from 'node:fs';
import path from 'node:path';
import { anOp } from '@tidemark/op-store/testing';
import { eraseLogOnly } from '../testing/earlier-erasure.ts';
import { eventually } from '../testing/eventually.ts';
import { ask, push } from '../testing/http.ts';
import { backedUp, start, tidemarkLog } from '../testing/lifetime-drill.ts';
import { newFolder } from '../testing/lifetime-places.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(180_000);
beforeAll(buildServices);

/** The log has the op `kept` of the stream `old`. The views also have an op `lost` of it, and one of `new`. */
async function olderLog(
  beforeBackup?: (relay: string, folder: string) => Promise<unknown>,
): Promise<NodeJS.ProcessEnv> {
  const env = { TIDEMARK_DATA: newFolder(), RELAY_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
  const [relay, fold] = await Promise.all([start('relay', env), start('fold-worker', env)]);
  const pushAndFold = async (stream: string, id: string): Promise<void> => {
    const op = anOp({ opId: id, targetKind: 'item', targetId: id, opType: 'set' });
    await push(relay.url, stream, [op]);
    await ask(`${fold.url}/v1/streams/${stream}/documents/item/${id}?min_op=${id}&wait=50`);
  };
  for (const stream of ['old', 'quiet']) await pushAndFold(stream, 'kept');
  await beforeBackup?.(relay.url, env.TIDEMARK_DATA);
  const older = await backedUp(env);
  for (const stream of ['old', 'new']) await pushAndFold(stream, 'lost');
  await Promise.all([relay.service.stop(), fold.service.stop()]);
  cpSync(path.join(env.TIDEMARK_DATA, 'views.sqlite'), path.join(older.TIDEMARK_DATA!, 'views.sqlite'));
  return older;
}

const restore = (env: NodeJS.ProcessEnv, ...flags: string[]) =>
  operatorCommand('tidemark', { ...process.env, ...env })('restore', '--in-place', ...flags);

test('LIF-14, LIF-24: a restore names the views that will be rebuilt and succeeds, and they are rebuilt', async () => {
  const env = await olderLog();
  const { code, stdout } = await restore(env);
  expect([code, stdout.match(/^\w+(?= .* will be rebuilt)/gm)]).toEqual([0, ['new', 'old']]);
  expect(await tidemarkLog(env, 'verify')).toMatchObject({ code: 1, stdout: expect.stringContaining('verify again') });
  const { url } = await start('fold-worker', env);
  await eventually(async () => {
    expect(await ask(`${url}/v1/streams/old/documents/item`)).toMatchObject({ documents: [{ id: 'kept' }] });
    expect(await ask(`${url}/v1/streams/new/documents/item`)).toMatchObject({ documents: [] });
  });
});

test('LIF-24: a newer view fails a restore if it cannot be rebuilt, and fails a drill', async () => {
  const env = await olderLog((relay, folder) => eraseLogOnly(relay, folder, 'old'));
  const { code, stdout } = await restore(env, '--json');
  expect([code, stdout]).toEqual([1, expect.stringMatching(/"old".*cannot be rebuilt; restore older views/)]);
  expect(stdout).toContain('{"stream":"new","will_be_rebuilt":true}');
  expect((await restore(env, '--leave-archive')).stdout).toMatch(/^new .*views of production.*findings: 2/ms);
});
