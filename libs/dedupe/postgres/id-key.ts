import { hash } from 'node:crypto';
import { fnv1a32 } from '@tidemark/wire';
import { MARKER_TABLE, type StoredId } from '../port.ts';

export const LAST_MARKER_KEY = '00000000-0000-0000-ffff-ffffffffffff';

/**
 * The 16 bytes under which an id is stored: 4 that are alike for ids that look alike, and 12 of the SHA-256 of the
 * whole. Ids that are made one after the other (counters, ULID, UUID 7) so lie on the same few pages of the index, and
 * a window writes a tenth of the log.
 */
export function idKey({ key, stored }: StoredId): Buffer {
  const bytes = Buffer.allocUnsafe(16);
  bytes.writeUInt16BE(fnv1a32(key.id.slice(0, 8)) & 0xffff, 0);
  bytes.writeUInt16BE(fnv1a32(key.id.slice(0, -4)) & 0xffff, 2);
  bytes.write(hash('sha256', stored), 4, 12, 'hex');
  // A move must tell markers from ids without knowing their names.
  return key.table === MARKER_TABLE ? bytes.fill(0, 0, 8) : bytes;
}
