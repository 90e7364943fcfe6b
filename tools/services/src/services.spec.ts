import { endpointVariables } from './services.ts';
import { serverTests } from './testing.ts';

describe.each(['postgres', 'nats'] as const)('%s', (name) => {
  const usersUrl = `${name}://127.0.0.1:1`;
  const serverTest = serverTests(name, () => ({ env: { ...process.env, [endpointVariables[name]]: usersUrl } }));

  serverTest('a test gets its own server although the environment names one', async ({ kind, endpoint }) => {
    expect(kind).toBe('started');
    expect(endpoint).not.toBe(usersUrl);
  });
});
