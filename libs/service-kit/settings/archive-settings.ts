import { fileURLToPath } from 'node:url';
import { z } from 'zod';
import type { Settings, SettingsRule, SettingsShape } from './settings.ts';

function parseArchiveUrl(text: string) {
  const [, bucket, prefix = ''] = /^s3:\/\/([a-z0-9][a-z0-9.-]{2,62})((?:\/\w[\w.=-]*)*)\/?$/.exec(text) ?? [];
  if (bucket !== undefined) return { kind: 's3', bucket, prefix: `${prefix}/`.slice(1) } as const;
  try {
    return /^file:\/\/\/[^?#]+$/.test(text) ? ({ kind: 'folder', folder: fileURLToPath(text) } as const) : null;
  } catch {
    return null;
  }
}

/** Every service accepts them, so that all can have one environment. */
export const archiveSettings = {
  TIDEMARK_ARCHIVE: z
    .string()
    .refine((text) => parseArchiveUrl(text) !== null, 'must be file:///absolute/path or s3://bucket/prefix')
    .optional()
    .describe(
      'where relay and fold-worker find old ops: `file:///path` or ' +
        '`s3://bucket/prefix`; see docs/operating/retention.md',
    ),
  TIDEMARK_ARCHIVE_ENDPOINT: z
    .url({ protocol: /^https?$/, error: 'must be a URL such as http://127.0.0.1:8333' })
    .optional()
    .describe('URL of an S3-compatible server; unset: AWS; see docs/operating/buckets.md#providers'),
} satisfies SettingsShape;

export const archiveRule: SettingsRule = (given) => {
  if (given['TIDEMARK_ARCHIVE_ENDPOINT'] !== undefined && !given['TIDEMARK_ARCHIVE']?.startsWith('s3:'))
    return ['TIDEMARK_ARCHIVE_ENDPOINT: needs a TIDEMARK_ARCHIVE that begins with s3://'];
  return [];
};

/** The options of the archive's adapter, or null if there is no archive. */
export function archivePlace(settings: Settings<typeof archiveSettings> & { readonly AWS_REGION: string | undefined }) {
  const { TIDEMARK_ARCHIVE = '', TIDEMARK_ARCHIVE_ENDPOINT: endpoint, AWS_REGION } = settings;
  const place = parseArchiveUrl(TIDEMARK_ARCHIVE);
  return place?.kind === 's3' ? { ...place, endpoint, region: AWS_REGION ?? (endpoint && 'us-east-1') } : place;
}
