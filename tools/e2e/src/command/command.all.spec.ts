import { newSite } from '../testing/launcher.ts';
import {
  MS_MAX,
  begin,
  consoleUrl,
  like,
  op,
  rows,
  save,
  services,
  site,
  startServices,
  tidemark,
  useServices,
  writerToken,
} from './command-site.ts';

jest.setTimeout(MS_MAX);
useServices();

test('ingest posts the good records of files once, names the bad ones, and documents shows them to the digit', async () => {
  save('a.csv', 'Orders\r\norder;total\r\n007;9007199254740993\r\n008;1,5\r\n');
  save('b.json', '[{"order":12345678901234567890,"total":1.0},\n{"total":2}]');
  const line = 'ingest a.csv b.json --id order --numbers total --wait';
  const first = await tidemark(`${line} --json`, { TIDEMARK_TOKEN: writerToken });
  expect([first.code, ...rows(first)]).toEqual([
    1,
    { file: 'a.csv', line: 4, record: 2, error: like(/unknown notation: give --decimal comma/) },
    { file: 'b.json', line: 2, record: 4, error: like(/^no id in order/) },
    { stream: '0.events', accepted: 2, duplicates: 0, failed: 2 },
  ]);
  const again = await tidemark(line, { TIDEMARK_TOKEN: writerToken });
  expect(again).toMatchObject({ code: 1, stdout: like(/accepted +0\nduplicates +2\n/), stderr: like(/^a.csv:4: /m) });
  expect((await tidemark('documents 0.events')).stdout).toBe(
    '007  {"body":{"event_id":"007","order":"007","total":9007199254740993}}\n' +
      '12345678901234567890  {"body":{"event_id":12345678901234567890,"order":12345678901234567890,"total":1.0}}\n',
  );
});

test('pull prints what push has read, over several pages, and a bad op stops a push in order', async () => {
  const ops = Array.from({ length: 1200 }, (_, n) => op(`o${n}`)).join('');
  const cut = await tidemark('push many', {}, `${op('o0')}{"op_id":"bad"}\n${op('late')}`);
  expect(cut).toMatchObject({ code: 1, stdout: like(/^1 ops pushed/), stderr: like(/^stdin:2: .*not sent$/m) });
  expect(rows(await tidemark('push many --json', {}, ops))).toEqual([
    { stream: 'many', pushed: 1200, repeated: 1, seq: 1200 },
  ]);
  expect((await tidemark('pull many --json')).stdout).toBe(ops);
  const page = await tidemark('pull many --since 5 --limit 2 --pages');
  expect(rows(page)).toMatchObject([{ ops: [{ op_id: 'o5' }, { op_id: 'o6' }], next: 7 }]);
  expect(rows(await tidemark('push copy --json', {}, page.stdout))).toMatchObject([{ pushed: 2 }]);
  expect(rows(await tidemark('documents many item --min-seq 1200 --json'))).toHaveLength(1200);
  expect(rows(await tidemark('documents many item --where {"t":"o7"} --json'))).toMatchObject([{ id: 'o7' }]);
});

test('tail outlives a restart of the relay without a gap or a repeat, and prints control characters as text', async () => {
  await tidemark('push live', {}, op('a') + op('b', '\x1b[2J\nforged'));
  const tail = begin('tail live --last 1 --limit 2');
  await tail.says(/^b /);
  services.signal('SIGTERM');
  await services.ended;
  await tail.complains(/retrying/);
  await startServices();
  await tidemark('push live', {}, op('c') + op('d'));
  expect(await tail.ended).toMatchObject({
    code: 0,
    stdout: 'b  set  item/b  t  \\u001b[2J\\u000aforged\nc  set  item/c  t  c\n',
  });
});

test('a parked op shows in status, in doctor with its cure, and in the terminal of start', async () => {
  await tidemark('push odd', {}, op('long', 'x', 'x'.repeat(2000)) + op('fine'));
  expect((await tidemark('documents odd item fine --min-seq 2')).code).toBe(0);
  const [status] = rows(await tidemark('status --json'));
  expect(status.streams[0]).toEqual({ stream: 'odd', head: 2, folded_through: 2, lag: 0, parked: 1 });
  expect(status.totals).toMatchObject({ queued: 0, parked: 1, dead_letters: 0 });
  expect(await tidemark('status')).toMatchObject({ code: 0, stdout: like(/PARKED\nodd +2 +2 +0 +1\n/) });
  expect(await tidemark('doctor')).toMatchObject({ code: 0, stdout: like(/grants ana[^]*tidemark fold parked odd\n/) });
  expect((await tidemark(`doctor --strict --fold ${site.urls.fold}`)).code).toBe(1);
  await services.complains(/^fold-worker: .*park.*odd/m);
});

test('the exit code tells wrong arguments, an absent service, a missing right and a missing thing apart', async () => {
  const idle = await newSite();
  idle.remove();
  for (const [line, code, why] of [
    ['pull s --since x', 2, /--since: must be a whole number/],
    ['fold drop .. 1', 2, /cannot be used as a name/],
    [`pull s --relay ${idle.urls.relay}`, 3, /cannot reach/],
    [`status --fold ${site.urls.relay}`, 3, /does not respond like fold-worker/],
    [`status --relay ${consoleUrl}`, 3, /does not respond like relay/],
    ['tail 0.events --since 999999', 1, /--since: 0.events ends at seq/],
    ['status', 4, /403/],
    ['ingest - --table nope', 5, /no table nope .* events/],
    ['documents 0.events events absent', 5, /404/],
  ] as const)
    expect({ line, ...(await tidemark(line, { TIDEMARK_TOKEN: writerToken })) }).toMatchObject({
      line,
      code,
      stderr: like(why),
    });
});
