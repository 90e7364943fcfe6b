// The command for tests that run it in their own process. A test begins in the checkout, whose `.env` may name a
// developer's database or context. So the command reads that file only after the test has changed to another folder.
jest.mock('../config.ts', () => {
  const config = jest.requireActual<typeof import('../config.ts')>('../config.ts');
  const checkout = process.cwd();
  const loadEnvFile = (env: NodeJS.ProcessEnv) => (process.cwd() === checkout ? null : config.loadEnvFile(env));
  return { ...config, loadEnvFile };
});

export { main } from '../main.ts';
