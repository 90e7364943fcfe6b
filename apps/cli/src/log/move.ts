import type { Command } from '../kit/command.ts';

export const move: Command = {
  summary: 'move the log to another store, with its documents, ids and queue: sqlite, postgres or dynamodb',
  args: 'STORE',
  options: {
    finish: 'the services are stopped: copy the rest, compare, and make STORE the log; without it only copy',
    'keep PARTS': 'leave these where they are: documents, ids, queue, with commas between',
    'forget-ids': 'with --finish: go on although some ids of events cannot come along',
    cancel: 'after a --finish that failed: let the old store take writes again',
    'give-up': 'with --cancel, after a finished move: go back, and lose what STORE has taken since',
  },
  notes: [
    'Opens the stores itself: run it with the settings that the three services have now, and as their user.',
    'The same settings say where STORE is: DATABASE_URL, the names of the DynamoDB tables, or TIDEMARK_DATA.',
    'It can be run again at any time, also after a kill. At the end it prints the settings to start the services with.',
    'Exit codes: 0 done, 1 refused or failed, 2 wrong arguments, 3 a store is unavailable.',
    'Examples:',
    '  export DATABASE_URL=postgres://tidemark@db/tidemark',
    '  tidemark log move postgres             # while the services run, as often as you like',
    '  tidemark log move postgres --finish    # after you have stopped them',
    '  tidemark log move dynamodb --keep documents',
  ],
  run: async (call) => (await import('./move/steps.ts')).moveAll(call),
};
