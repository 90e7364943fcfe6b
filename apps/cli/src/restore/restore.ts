import type { Command } from '../kit/command.ts';

export const restore: Command = {
  summary: 'copy a backup into the data folder, recover from the archive, and verify; stop the services first',
  args: '[FOLDER]',
  options: {
    replace: 'the data folder has been used: move its log, queue and views into a folder beside them, and keep its ids',
    'in-place': 'instead of FOLDER: the stores are back already, by Postgres, DynamoDB or a disk snapshot; do the rest',
    'leave-archive': 'do not take the archive over, because the original goes on: for a drill, or to fetch erased ops',
    'adopt LOG': 'id of the log that wrote the archive, if this log is no copy of it',
    'skip-missing': 'go on where a segment of the archive is missing',
  },
  notes: [
    'Opens the stores itself: run it with the settings and as the user of the relay and the fold-worker.',
    'It never changes FOLDER. With TIDEMARK_ARCHIVE it repeats the erasures that the backup has missed, and takes the',
    'archive from the original log, which must be gone. If it fails after the copy, go on with --in-place;',
    'a drill needs --leave-archive again.',
    'Exit codes: 0 restored and verified, 1 refused, failed or something is wrong, 2 it could not check everything.',
    'Examples:',
    '  tidemark restore /backups/today --replace',
    '  pg_restore -d "$DATABASE_URL" tidemark.dump && tidemark restore --in-place',
    '  TIDEMARK_DATA=drill tidemark restore /backups/today --leave-archive',
  ],
  run: async (call) => (await import('./steps.ts')).restoreAll(call),
};
