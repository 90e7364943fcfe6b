import { connectIngest } from './ingest-client.ts';
import { type Script, ScriptedService, httpResponse, broken } from './testing/service.ts';

const ingestOf = (script: Script, options = {}) => {
  const service = new ScriptedService(script);
  return { service, ingest: connectIngest({ ...service.options, ...options }) };
};

/** An ingest that remembers every line it was sent. */
function remembering() {
  const known = new Set<string>();
  return ({ body }: { body: string }) => {
    const lines = body.split('\n').filter((line) => line.trim() !== '');
    const results = lines.map((line, i) => {
      const duplicate = known.has(line);
      known.add(line);
      return `{"index":${i + 1},"${duplicate ? 'duplicate' : 'ok'}":true,"op":"op of ${line.length}"}`;
    });
    return httpResponse(200, `{"total":${lines.length},"results":[${results.join(',')}]}`);
  };
}

test('ING-1: one record is stored or a duplicate, and has its op id', async () => {
  const { ingest, service } = ingestOf(
    (_, nth) =>
      httpResponse(200, nth === 1 ? '{"ok":true}' : '{"duplicate":true}', nth < 3 ? { 'tidemark-op': 'abc' } : {}),
    { tenant: 't1', table: 'a b' },
  );
  expect(await ingest.postOne('{"event_id":1}')).toEqual({ kind: 'stored', op: 'abc' });
  expect(await ingest.postOne('{"event_id":1}')).toEqual({ kind: 'duplicate', op: 'abc' });
  expect(await ingest.postOne('{}')).toEqual({ kind: 'duplicate', op: null });
  expect(service.seen[0]).toEqual({
    method: 'POST',
    url: 'http://service/v1/ingest?table=a%20b',
    headers: { 'content-type': 'application/json', 'x-tenant-id': 't1' },
    body: '{"event_id":1}',
  });
});

test('ING-1: records are sent as NDJSON, and each gets its outcome', async () => {
  const results = '[{"index":1,"ok":true,"op":"x"},{"index":2,"error":"invalid json"},{"index":3,"duplicate":true}]';
  const { ingest, service } = ingestOf(() => httpResponse(200, `{"total":3,"results":${results}}`));
  expect(await ingest.post(['{\r\n "a": 1\n}', ' ', '{"b":2}'])).toEqual({
    outcomes: [
      { kind: 'stored', op: 'x' },
      { kind: 'refused', reason: 'invalid json' },
      { kind: 'duplicate', op: null },
    ],
    error: null,
  });
  expect(service.seen[0]?.headers['content-type']).toBe('application/x-ndjson');
  expect(service.seen[0]?.body).toBe('{  "a": 1 }\nnull\n{"b":2}\n');
});

test('ING-15: another event under a used id is refused with the ways out, and is not sent again', async () => {
  const different = { duplicate: true, content: 'different' };
  const { ingest, service } = ingestOf((_, nth) =>
    httpResponse(200, JSON.stringify(nth === 1 ? different : { results: [{ index: 1, ...different }] })),
  );
  const reason = expect.stringMatching(/tidemark table repeats.*"keep_rejects": false/);
  await expect(ingest.postOne('{}')).rejects.toMatchObject({ message: reason, status: 409, transient: false });
  expect(await ingest.post(['{}'])).toEqual({ outcomes: [{ kind: 'refused', reason }], error: null });
  expect(service.seen).toHaveLength(2);
});

test('a request has at most 10,000 records and 16 MiB', async () => {
  const { ingest, service } = ingestOf(remembering());
  const many = Array.from({ length: 10_001 }, (_, i) => `{"event_id":${i}}`);
  expect((await ingest.post(many)).outcomes).toHaveLength(10_001);
  const wide = Array.from({ length: 3 }, (_, i) => `{"event_id":"w${i}","pad":"${'x'.repeat(6 * 1024 * 1024)}"}`);
  expect((await ingest.post(wide)).outcomes).toHaveLength(3);
  expect(service.seen.map(({ body }) => body.trim().split('\n').length)).toEqual([10_000, 1, 2, 1]);
});

test('after a lost answer or a 503 the same body is sent again, when the service may', async () => {
  const store = remembering();
  const { ingest, service } = ingestOf((request, nth) => {
    if (nth === 1)
      return httpResponse(503, '{"error":"in flight"}', { 'retry-after': '30', 'tidemark-outcome': 'not-done' });
    const stored = store(request);
    return nth === 2 ? broken() : stored;
  });
  const { outcomes, error } = await service.ended(ingest.post(['{"event_id":1}', '{"event_id":2}']));
  expect([outcomes.map(({ kind }) => kind), error]).toEqual([['duplicate', 'duplicate'], null]);
  expect(new Set(service.seen.map(({ body }) => body)).size).toBe(1);
  expect(service.time.monotonic()).toBeGreaterThanOrEqual(30_000);
});

test('records without ids are sent again only after what was certainly not done', async () => {
  const notDone = { 'tidemark-outcome': 'not-done' };
  const { ingest, service } = ingestOf((_, nth) => (nth < 3 ? httpResponse(503, '', notDone) : broken()));
  const { outcomes, error } = await service.ended(ingest.post(['{}'], { withoutIds: true }));
  expect([outcomes, error?.outcome, service.seen.length]).toEqual([[], 'unknown', 3]);
});

test('where posts end early, the outcomes so far are kept', async () => {
  const store = remembering();
  const { ingest, service } = ingestOf((request, nth) =>
    nth === 1 ? store(request) : httpResponse(403, '{"error":"forbidden"}', { 'tidemark-outcome': 'not-done' }),
  );
  const many = Array.from({ length: 10_001 }, (_, i) => `{"event_id":${i}}`);
  const { outcomes, error } = await service.ended(ingest.post(many));
  expect([outcomes.length, error?.status, error?.outcome]).toEqual([10_000, 403, 'not-done']);
});

test('a batch that a gateway finds too large is halved, and a record that is too large alone is refused', async () => {
  const store = remembering();
  const { ingest, service } = ingestOf((request) =>
    request.body.length > 40 ? httpResponse(413, 'big') : store(request),
  );
  const ids = [1, 2, 'x'.repeat(40), 3, 4, 'x'.repeat(16 * 1024 * 1024), 1];
  const { outcomes, error } = await ingest.post(ids.map((id) => `{"event_id":"${id}"}`));
  expect([error, outcomes.map((one) => (one.kind === 'refused' ? one.reason : one.kind))]).toEqual([
    null,
    [
      'stored',
      'stored',
      'status 413: big',
      'stored',
      'stored',
      'the record is larger than 16777216 bytes',
      'duplicate',
    ],
  ]);
  expect(service.seen.map(({ body }) => body.trim().split('\n').length)).toEqual([5, 3, 2, 1, 2, 1]);
});

test('a 413 after an attempt that may have stored the batch ends the post', async () => {
  const { ingest, service } = ingestOf((_, nth) => (nth === 1 ? broken() : httpResponse(413)));
  const ended = await service.ended(ingest.post(['{"event_id":1}']));
  expect(ended).toMatchObject({ outcomes: [], error: { status: 413, outcome: 'unknown' } });
});

describe('an uplink that carries only so many bytes within the time limit', () => {
  const records = Array.from({ length: 40 }, (_, n) => `{"event_id":${n},"pad":"`.padEnd(4997, 'x') + '"}');
  const sizes = ({ seen }: ScriptedService) => seen.splice(0).map(({ body }) => body.length / 5000);
  const slow = (store: Script = remembering()) =>
    ingestOf((request, nth) => (request.body.length > 20_000 ? null : store(request, nth)));

  test('gets smaller requests until each record has its outcome', async () => {
    const { ingest, service } = slow();
    const { outcomes, error } = await service.ended(ingest.post([...records, records[0]!]));
    expect([outcomes.map(({ kind }) => kind), error]).toEqual([[...records.map(() => 'stored'), 'duplicate'], null]);
    expect(sizes(service).slice(0, 3)).toEqual([41, 10, 2]);
  });

  test('leaves the records of a request without an answer unknown, even if a later piece is refused', async () => {
    const store = remembering();
    const { ingest, service } = slow((request, nth) => (nth === 3 ? store(request) : httpResponse(403)));
    const { outcomes, error } = await service.ended(ingest.post(records));
    expect([outcomes.length, error?.status, error?.outcome]).toEqual([2, 403, 'unknown']);
  });

  test('gets no record without an id twice, and the next post begins smaller', async () => {
    const { ingest, service } = slow();
    for (const sent of [40, 10]) {
      const { error } = await service.ended(ingest.post(records, { withoutIds: true }));
      expect([error?.outcome, sizes(service)]).toEqual(['unknown', [sent]]);
    }
  });
});

test('an answer with fewer results than records is refused', async () => {
  const { ingest } = ingestOf(() => httpResponse(200, '{"results":[]}'));
  expect(await ingest.post(['{}'])).toMatchObject({ outcomes: [], error: { status: 200, outcome: 'unknown' } });
});

describe('while every request fails at once', () => {
  function outage(lastsMs: number, options = {}) {
    const accepted = '{"ok":true,"results":[{"index":1,"ok":true}]}';
    const service: ScriptedService = new ScriptedService(() =>
      service.time.monotonic() < lastsMs ? httpResponse(502) : httpResponse(200, accepted),
    );
    return { service, ingest: connectIngest({ ...service.options, ...options }) };
  }

  test('post and postOne outlast an outage of 110 seconds', async () => {
    const { ingest, service } = outage(110_000);
    const results = await service.ended(Promise.all([ingest.post(['{}']), ingest.postOne('{}')]));
    expect(results).toMatchObject([{ outcomes: [{ kind: 'stored' }], error: null }, { kind: 'stored' }]);
  });

  test('they give up within two minutes, or after the attempts that the caller allows', async () => {
    const endless = outage(Infinity);
    await expect(endless.service.ended(endless.ingest.postOne('{}'))).rejects.toMatchObject({ status: 502 });
    expect(endless.service.time.monotonic()).toBeLessThanOrEqual(120_000);
    const { ingest, service } = outage(Infinity, { retry: { attemptsMax: 3 } });
    await service.ended(ingest.post(['{}']));
    expect(service.seen).toHaveLength(3);
  });
});

test.each(['[7,8]', '\ufeff\n [{}]'])('postOne refuses the list %j, and sends nothing', async (list) => {
  const { ingest, service } = ingestOf(remembering());
  await expect(ingest.postOne(list)).rejects.toThrow('use post for a list');
  expect(service.seen).toEqual([]);
});

test('a tenant that cannot be sent in a header is refused at once', () => {
  expect(() => ingestOf(remembering(), { tenant: 'a\nb' })).toThrow('tenant must be the name of a tenant');
});
