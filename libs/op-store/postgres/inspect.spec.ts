import { serverTests } from '@tidemark/tools-services/testing';
import { Scratch } from '../testing/postgres/scratch.ts';
import { listeningSessions } from './inspect.ts';

const postgresTest = serverTests('postgres');

postgresTest('LIF-24: only a session that listens to this log counts as a running service', async ({ endpoint }) => {
  const [own, other] = [await new Scratch(endpoint).make(), await new Scratch(endpoint).make()];
  const sessions = () => listeningSessions({ url: own.url, warn() {} });
  try {
    await (await other.open()).opStore.watch(() => {});
    expect(await sessions()).toEqual([]);
    const { opStore } = await own.open();
    expect(await sessions()).toEqual([]);
    await opStore.watch(() => {});
    expect(await sessions()).toEqual([expect.stringMatching(/^pid \d+ from /)]);
  } finally {
    await Promise.all([own.remove(), other.remove()]);
  }
});
