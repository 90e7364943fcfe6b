import path from 'node:path';
import { storePlace } from './adapters.ts';

const nameOf = (store: Parameters<typeof storePlace>[0], url?: string) =>
  storePlace(store, { file: 'data/relay.sqlite', url, table: 'tidemark_ops' });

test('SEC-2: the place of a store has no user, password and parameters', () => {
  expect(nameOf('sqlite')).toBe(`sqlite ${path.resolve('data/relay.sqlite')}`);
  expect(nameOf('dynamodb')).toBe('dynamodb tidemark_ops');
  for (const url of [
    'postgres://db:5432/app',
    'postgresql://me:sec%20ret@db:5432/app?sslmode=require&password=secret',
    'postgres://me:se@cret@db:5432/app#secret',
  ])
    expect(nameOf('postgres', url)).toBe('postgres db:5432/app');
  expect(nameOf('postgres', 'postgres:///app?host=/run/postgresql')).toBe('postgres /app');
});
