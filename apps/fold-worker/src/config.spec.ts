import { eventReducer } from '@tidemark/fold';
import { databaseRule, SettingsProblem, parseSettings } from '@tidemark/service-kit';
import { feedOf, feedRule } from '@tidemark/stores/settings';
import { foldSettings, usesOf } from './config.ts';

const rules = [databaseRule, feedRule];
const parse = (env: Record<string, string>) => parseSettings(foldSettings, 'FOLD_', env, rules);

function problems(env: Record<string, string>): readonly string[] {
  try {
    parse(env);
  } catch (error) {
    if (error instanceof SettingsProblem) return error.problems;
    throw error;
  }
  return [];
}

test.each([
  ['FOLD_OP_STORE', 'mysql'],
  ['FOLD_FEED', 'kafka'],
  ['FOLD_VIEWS', 'SQLite'],
  ['FOLD_OPS_TABLE', 'a b'],
  ['FOLD_NAME', 'a/b'],
  ['FOLD_LEASE_SECS', '1'],
  ['FOLD_SWEEP_SECS', '0'],
  ['FOLD_ADD_ERA_GRACE_SECS', '-1'],
  ['FOLD_PG_POOL_MAX', '0'],
])('OPS-2: %s may not be "%s"', (name, value) => {
  expect(problems({ [name]: value })).toEqual([expect.stringMatching(new RegExp(`^${name}: .*${value}"$`))]);
});

test('FLD-4: the feed depends on the log unless it is set', () => {
  const region = { AWS_REGION: 'eu-central-1' };
  expect(feedOf(parse({}))).toBe('op-store');
  expect(feedOf(parse({ FOLD_OP_STORE: 'dynamodb', ...region }))).toBe('dynamodb-streams');
  expect(feedOf(parse({ FOLD_OP_STORE: 'dynamodb', FOLD_FEED: 'dynamodb-streams', ...region }))).toBe(
    'dynamodb-streams',
  );
});

test('OPS-2: a feed that cannot follow the log is refused', () => {
  expect(problems({ FOLD_FEED: 'dynamodb-streams' })).toEqual([expect.stringMatching(/^FOLD_FEED: .*FOLD_OP_STORE/)]);
  expect(problems({ FOLD_FEED: 'op-store', FOLD_OP_STORE: 'dynamodb', AWS_REGION: 'x' })).toEqual([
    'FOLD_FEED: must be dynamodb-streams where FOLD_OP_STORE is dynamodb',
  ]);
});

test('OPS-2: Postgres needs a URL; the region of DynamoDB can be in a profile', () => {
  expect(problems({ FOLD_OP_STORE: 'postgres', FOLD_VIEWS: 'postgres' })).toEqual([
    'DATABASE_URL: must be set where FOLD_OP_STORE, FOLD_VIEWS are postgres',
  ]);
  expect(problems({ FOLD_VIEWS: 'dynamodb' })).toEqual([]);
});

test('OPS-2: a worker logs its stores and reducers, and warns of a database that it does not use', () => {
  const warned: string[] = [];
  const uses = (env: Record<string, string>) =>
    usesOf(parse(env), [eventReducer], {
      warn: (message: string) => void warned.push(message),
    });
  const DATABASE_URL = 'postgres://me:secret@db/app';
  expect(uses({ TIDEMARK_DATA: '/data', FOLD_VIEWS: 'postgres', DATABASE_URL })).toEqual({
    op_log: 'sqlite /data/relay.sqlite',
    views: 'postgres db/app',
    reducers: 'event 0',
    reducers_file: 'none: FOLD_REDUCERS is not set',
    tables: 'none: TIDEMARK_TABLES_DIR is not set',
  });
  expect(warned).toEqual([]);
  uses({ DATABASE_URL });
  expect(warned).toEqual([expect.stringMatching(/^DATABASE_URL is set and not read: FOLD_OP_STORE=postgres/)]);
});
