// A gateway, a service worker or another server at the URL may respond with any 2xx.
import { ConsumerClient } from './consume.ts';
import { FoldClient } from './fold-client.ts';
import { IngestClient } from './ingest-client.ts';
import { RelayClient as PlainRelayClient } from './plain/relay.ts';
import type { ServiceOptions } from './service.ts';
import { httpResponse, opsOf, ScriptedService } from './testing/service.ts';

type ClientMethod = keyof ConsumerClient | keyof IngestClient | keyof FoldClient | keyof PlainRelayClient;

/** The compiler asks for an entry for every new method. */
function callsWith(options: ServiceOptions): Record<ClientMethod, () => Promise<unknown>> {
  const relay = new ConsumerClient(options);
  const ingest = new IngestClient(options);
  const fold = new FoldClient(options);
  return {
    push: () => relay.push('s', opsOf('a')).then(throwError),
    pushIf: () => relay.pushIf('s', 0n, opsOf('a')),
    pull: () => relay.pull('s', 0n),
    pages: () => relay.pages('s', 0n).next(),
    tail: () => relay.tail('s', 0n).next(),
    events: () => relay.events('s', 0n).next(),
    register: () => relay.register('s', 'aaaa', 'uuid'),
    announce: () => relay.announce('s', { machineId: 'm', name: 'Mac', intervalSecs: 300 }),
    machines: () => relay.machines('s'),
    describe: () => relay.describe('s'),
    erase: () => relay.erase('s'),
    streams: () => relay.streams(),
    consume: () => relay.consume('s', 'c', () => {}),
    time: () => new PlainRelayClient(options).time('s'),
    postOne: () => ingest.postOne('{}'),
    post: () => ingest.post(['{}']).then(throwError),
    postDetailed: () => ingest.postDetailed(['{}'], { isDryRun: true }).then(throwError),
    document: () => fold.document('s', 'item', 'a'),
    documents: () => fold.documents('s', 'item'),
    changes: () => fold.changes('s', 'item').next(),
    query: () => fold.query('s', 'usage'),
    watermark: () => fold.watermark('s'),
    waitFor: () => fold.waitFor('s', 1n),
    waitForOp: () => fold.waitForOp('s', 'a'),
  };
}

function throwError(outcome: object): void {
  if ('error' in outcome && outcome.error !== null) throw outcome.error;
}

test.each<[status: number, body: string, accepting: ClientMethod[]]>([
  [200, '<html>', []],
  [200, '', []],
  [200, 'null', []],
  [200, '[]', []],
  [202, '{}', []],
  [200, '{"ok":false,"error":"sign in"}', []],
  [200, '{"duplicate":false}', []],
  [200, '{"results":[{"error":"sign in"}]}', []],
  [200, '{"results":[{"index":1,"ok":false,"duplicate":false,"valid":false}]}', []],
  [200, '{"results":[{"index":2,"ok":true}]}', []],
  [200, '{"ops":[],"streams":[],"documents":[],"rows":[],"machines":[],"folded_through":0}', []],
  [200, '{"appended":7}', []],
  [200, '{"appended":0}', ['time']],
  [200, '{"ok":true}', ['postOne']],
  [204, '', ['announce']],
])('the response %i %j is a success only for %j', async (status, body, expected) => {
  const { options } = new ScriptedService(() => httpResponse(status, body));
  const accepting: string[] = [];
  for (const [name, call] of Object.entries(callsWith(options))) {
    await call().then(
      () => accepting.push(name),
      (error: unknown) => expect(error).toMatchObject({ name: 'ServiceError', status }),
    );
  }
  expect(accepting).toEqual(expected);
});

test('a page does not count as the creation of a consumer', async () => {
  const { options } = new ScriptedService(({ method }) =>
    method === 'PUT' ? httpResponse(200, '<html>') : httpResponse(404),
  );
  const consuming = new ConsumerClient(options).consume('s', 'c', () => {}, { from: 0n });
  await expect(consuming).rejects.toThrow('not a response of this service');
});
