import { ManualTime } from '@tidemark/kernel/testing';
import { type AwsCredentials, boundedCredentials, CREDENTIALS_MS_MAX, HANGING_MAX } from './aws.ts';

const KEY = { accessKeyId: 'key', secretAccessKey: 'secret' };

/** Sources that answer when they are told to, and keep their answer, as those of the SDK do. */
function slowSources() {
  const time = new ManualTime();
  const sources: PromiseWithResolvers<AwsCredentials>[] = [];
  const credentials = boundedCredentials(() => {
    const source = Promise.withResolvers<AwsCredentials>();
    sources.push(source);
    return () => source.promise;
  }, time);
  const isLate = async (): Promise<void> => {
    const asking = credentials();
    time.advance(CREDENTIALS_MS_MAX);
    await expect(asking).rejects.toThrow('did not respond within 10 s');
  };
  return { time, sources, credentials, isLate };
}

test('OPS-4: a source of credentials that is only slow is used once it has answered', async () => {
  const { time, sources, credentials, isLate } = slowSources();
  await isLate();
  await isLate();
  sources[0]!.resolve(KEY);
  await sources[0]!.promise;
  expect([await credentials(), sources.length, time.sleepers]).toEqual([KEY, 2, 0]);
});

test('OPS-4: sources that hang do not pile up, and one that ends makes room for another', async () => {
  const { sources, isLate } = slowSources();
  for (let nth = 0; nth < 2 * HANGING_MAX; nth++) await isLate();
  expect(sources).toHaveLength(HANGING_MAX + 1);
  sources[0]!.reject(new Error('reset'));
  await isLate();
  await isLate();
  expect(sources).toHaveLength(HANGING_MAX + 2);
});
