import { packedOpsIn } from '@tidemark/op-store/sqlite/testing';
import { ask, pullAll } from '../testing/http.ts';
import { eagerRetention, logFileOf, start, tidemarkLog } from '../testing/lifetime-drill.ts';
import { pushOf } from '../testing/monitored-services.ts';
import { forReleased } from './every-release.ts';
import { EVENTS, type Service, untilDrained } from './traffic.ts';

/** Posts the events with the numbers below `count` as one batch. */
export function postBatch(ingest: Service, count: number): Promise<unknown> {
  const events = Array.from({ length: count }, (_, n) => ({ event_id: `e${n}`, n }));
  return ask(`${ingest.url}/v1/ingest?table=events`, JSON.stringify(events));
}

/** The services of a release are still running when their log starts packing. */
export async function packBeside(released: string): Promise<void> {
  const env = forReleased(eagerRetention());
  const old = await start('relay', env, released);
  const [ingest, fold] = await Promise.all([start('ingest', env, released), start('fold-worker', env, released)]);
  await postBatch(ingest, 20);
  await ask(`${fold.url}/v1/streams/${EVENTS}/watermark?min_seq=20&wait=50`);
  expect(await tidemarkLog(env, 'pack')).toMatchObject({ code: 1, stderr: expect.stringContaining('--yes') });
  const before = await pullAll(old.url, EVENTS);
  expect(await tidemarkLog(env, 'pack', '--yes')).toMatchObject({ code: 0 });

  // The old relay still has the queue, and must leave the events in it.
  await postBatch(ingest, 100);
  await old.service.logs((line) => JSON.stringify(line).includes('no such table: stream_ops'));
  const answers = [
    await fetch(`${old.url}/streams/${EVENTS}/ops`),
    await fetch(`${old.url}/streams/s/ops`, pushOf('x')),
    await fetch(`${old.url}/v1/streams/${EVENTS}`, { method: 'DELETE' }),
  ];
  expect(answers.map(({ status }) => status)).toEqual([500, 500, 500]);
  await old.service.stop();
  const relay = await start('relay', env);
  await untilDrained(relay);
  const { ops } = await pullAll(relay.url, EVENTS);
  expect([ops.length, ops.slice(0, 20)]).toEqual([100, before.ops]);
  expect(packedOpsIn(logFileOf(env))).toBeGreaterThan(0);

  await fold.service.logs((line) => JSON.stringify(line).includes('no such table: stream_ops'));
  await fold.close();
  for (const name of ['relay', 'fold-worker'] as const)
    await expect(start(name, env, released)).rejects.toThrow(/has format 5/);
  const next = await start('fold-worker', env);
  const list = `${next.url}/v1/streams/${EVENTS}/documents/events?min_seq=100&wait=50&limit=1000`;
  expect((await ask<{ documents: unknown[] }>(list)).documents).toHaveLength(100);
}
