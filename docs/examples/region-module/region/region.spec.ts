// `startIngest` starts all of ingest's modules on a free port, with stores in memory. To replace a provider in a test,
// use @nestjs/testing, as apps/ingest/src/own-module.spec.ts does.
import { startIngest } from '../testing/ingest.ts';

test('only a known tenant has a region', async () => {
  const ingest = await startIngest();
  try {
    const response = await fetch(`${ingest.url}/v1/region/0`);
    expect(await response.json()).toEqual({ tenant: '0', region: 'local' });
    expect((await fetch(`${ingest.url}/v1/region/acme`)).status).toBe(404);
  } finally {
    await ingest.close();
  }
});
