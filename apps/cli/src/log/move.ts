import type { Command } from '../kit/command.ts';

export const move: Command = {
  summary: 'move the log to another store, with its documents, ids and queue: sqlite, postgres or dynamodb',
  args: 'STORE',
  options: {
    finish: 'with services stopped: copy the rest, compare, and switch to STORE; default: only copy',
    'keep PARTS': 'comma-separated parts not to move: documents, ids, queue',
    'forget-ids': 'with --finish: drop event ids that cannot be moved',
    cancel: 'after a failed --finish: make the old store writable',
    'give-up': 'with --cancel, after a finished move: roll back, losing later writes to STORE',
  },
  notes: [
    "Opens the stores directly: use the three services' current settings and user.",
    'The same settings locate STORE: DATABASE_URL, the DynamoDB table names, or TIDEMARK_DATA.',
    "Safe to rerun, even after a kill. It ends by printing the services' new settings.",
    'Exit codes: 0 done, 1 refused or failed, 2 wrong arguments, 3 a store is unavailable.',
    'Examples:',
    '  export DATABASE_URL=postgres://tidemark@db/tidemark',
    '  tidemark log move postgres             # while the services run, as often as you like',
    '  tidemark log move postgres --finish    # after you have stopped them',
    '  tidemark log move dynamodb --keep documents',
  ],
  run: async (call) => (await import('./move/steps.ts')).moveAll(call),
};
