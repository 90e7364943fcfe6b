// A place is a folder or `s3://bucket/prefix` in which a command keeps its files.
import { pathToFileURL } from 'node:url';
import type { Archive } from '@tidemark/archive';
import { Fault } from '@tidemark/kernel';
import { systemRandom as random, systemSleeper as sleeper } from '@tidemark/service-kit/system';
import type { Options } from './command.ts';
import { EXIT, Problem, usage } from './terminal.ts';

export const ENDPOINT_OPTION: Options = {
  'endpoint URL': 'an S3-compatible server; default TIDEMARK_ARCHIVE_ENDPOINT, or AWS',
};

interface PlaceOptions {
  readonly endpoint: string | undefined;
  /** What messages call the place. */
  readonly noun: string;
  /** The line that follows a fault of the place. */
  readonly outcome: string;
}

/** A single letter before the colon is a drive of Windows. */
export const isUrl = (place: string): boolean => /^\w{2,}:\//.test(place);

/** Opens the place for the work, and turns its faults into problems. */
export async function withPlace<T>(
  text: string,
  { endpoint, noun, outcome }: PlaceOptions,
  work: (place: Archive) => Promise<T>,
): Promise<T> {
  const { openArchive } = await import('../wiring.ts');
  const TIDEMARK_ARCHIVE = isUrl(text) ? text : pathToFileURL(text).href;
  const settings = { TIDEMARK_ARCHIVE, TIDEMARK_ARCHIVE_ENDPOINT: endpoint, AWS_REGION: process.env.AWS_REGION };
  const place = await openArchive(settings, { random, sleeper }, noun);
  if (place === null) throw usage(`${text} must be a folder, or s3://bucket/prefix with letters, digits and _.=-`);
  try {
    return await work(place);
  } catch (error) {
    if (!(error instanceof Fault)) throw error;
    const code = error.permission ? EXIT.denied : error.code === 'unavailable' ? EXIT.unavailable : EXIT.failed;
    throw new Problem([error.message, outcome], code);
  } finally {
    await place.close();
  }
}

/** Tests whether `create` refuses a taken name. The file stays, because removing it would fail another job's test. */
export async function hasConditionalWrites(place: Archive): Promise<boolean> {
  const create = () => place.create('_tidemark', Buffer.from('tidemark tests conditional writes here\n'));
  return !(await create()) || !(await create());
}
