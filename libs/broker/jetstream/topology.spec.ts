import { NatsNames } from './topology.ts';

const names = new NatsNames('tidemark');
const ODD = ['acme', 'a.b', 'x *>', '%2E', '=2E', 'Ünï', '🙂', 'nul\0l', '../up', 'INGEST_0', 'a_INGEST_b'];

test.each(ODD)('SEC-2: tenant %j has its own stream, and can be read back from the name', (tenant) => {
  const stream = names.queueStream(tenant);
  expect(stream).toMatch(/^tidemark_INGEST_[A-Za-z0-9_=-]+$/);
  expect(names.queueNameOf(stream)).toBe(tenant);
});

test.each(['', ...ODD])('SEC-2: table %j is one token of a subject, and can be read back', (table) => {
  const subject = names.queueSubject({ queueName: 'acme', table });
  expect(subject).toMatch(/^tidemark\.ingest\.acme\.[A-Za-z0-9_%-]+$/);
  expect(names.tableOf(subject)).toBe(table);
});

test('ING-9: other streams are not taken for queues', () => {
  const others = [
    'tidemark_DLQ_a',
    'tidemark2_INGEST_a',
    'tidemark_INGEST_',
    'tidemark_INGEST_a=2',
    'tidemark_INGEST_=61',
  ];
  expect(others.map((stream) => names.queueNameOf(stream))).toEqual(others.map(() => null));
});

test('BRK-1: the last token of a foreign subject is its table', () => {
  expect(names.tableOf('tidemark.ingest.acme.%zz')).toBe('%zz');
  expect(names.tableOf('tidemark.ingest.acme.%2D')).toBe('-');
});

test('SEC-2: a name that would make the server close the connection is refused before it is sent', () => {
  expect(() => names.queueStream('é'.repeat(100))).toThrow(expect.objectContaining({ code: 'invalid' }));
  expect(() => names.queueSubject({ queueName: 'a', table: 'x'.repeat(3000) })).toThrow(
    expect.objectContaining({ code: 'invalid' }),
  );
});
