import { parseSettings, sharedSettings } from '@tidemark/service-kit';
import { commandSettings, foldStoreSettings, ingestStoreSettings, relayStoreSettings } from './index.ts';

const SERVICES = { ...sharedSettings, ...relayStoreSettings, ...ingestStoreSettings, ...foldStoreSettings };

test.each([{}, { TIDEMARK_DATA: '', RELAY_STORE: 'dynamodb', FOLD_ADD_ERA_GRACE_SECS: '5', FOLD_VIEWS_TABLE: 'mine' }])(
  'the command reads %j as the services do',
  (env) => {
    const read = Object.entries(commandSettings(env)).filter(([, value]) => value !== undefined);
    expect(parseSettings(SERVICES, 'X_', env)).toMatchObject(Object.fromEntries(read));
    expect(commandSettings(env)).toMatchObject({ TIDEMARK_DATA: './data', FOLD_LEASES_TABLE: 'tidemark_leases' });
  },
);

test('TIDEMARK_STORE chooses the stores that have no setting of their own', () => {
  expect(commandSettings({ TIDEMARK_STORE: 'postgres', FOLD_VIEWS: 'sqlite', RELAY_STORE: '' })).toMatchObject({
    RELAY_STORE: 'postgres',
    FOLD_OP_STORE: 'postgres',
    FOLD_VIEWS: 'sqlite',
  });
});

test('the command refuses no environment, and replaces no wrong value by a default', () => {
  const wrong = { FOLD_VIEWS: 'none', RELAY_PG_POOL_MAX: 'many', TIDEMARK_STORE: 'other' };
  const env = { ...wrong, TIDEMARK_TOKEN: 'token', RELAY_UNKNOWN: '1', DATABASE_URL_FILE: '/nowhere' };
  expect(commandSettings(env)).toMatchObject({ ...wrong, RELAY_STORE: 'sqlite' });
});
