import { Deployment } from '../testing/deployment.ts';
import { current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(120_000);
beforeAll(buildServices);

const SETTINGS = {
  DATABASE_URL_FILE: { TIDEMARK_STORE: 'postgres' },
  TIDEMARK_JWT_SECRET_FILE: { TIDEMARK_AUTH: 'jwt' },
  TIDEMARK_NATS_NKEY_FILE: { TIDEMARK_BROKER: 'nats' },
  TIDEMARK_NATS_PASSWORD_FILE: { TIDEMARK_BROKER: 'nats', TIDEMARK_NATS_USER: 'app' },
};

test.each([
  ['doctor', 'DATABASE_URL_FILE', 1],
  ['start', 'DATABASE_URL_FILE', 1],
  ['log verify', 'DATABASE_URL_FILE', 2],
  ['restore --in-place', 'DATABASE_URL_FILE', 1],
  ['doctor', 'TIDEMARK_JWT_SECRET_FILE', 1],
  ['doctor', 'TIDEMARK_NATS_NKEY_FILE', 1],
  ['start', 'TIDEMARK_NATS_PASSWORD_FILE', 1],
] as const)('OPS-2: tidemark %s does not print a secret that is given as %s', async (command, setting, exitCode) => {
  await using site = new Deployment(null, current);
  await site.useFixedPorts({ ...SETTINGS[setting], [setting]: 'hunter2' });
  const { code, stdout, stderr } = await site.run(...command.split(' '));
  expect(code).toBe(exitCode);
  expect(stdout + stderr).not.toContain('hunter2');
  expect(stdout + stderr).toContain(`${setting}: must be the path of an existing file`);
});
