import type { Command, CommandGroup, Options } from '../kit/command.ts';

const OF_A_TOKEN: Options = {
  'name NAME': 'name of the caller, for logs',
  'actions LIST': 'comma-separated: read, write, insert, observe, admin, query; default read,write',
  'tenants LIST': 'comma-separated tenants, or * for all',
  'streams LIST': 'comma-separated streams, or * for all; a trailing * matches by prefix',
  'roles LIST': 'comma-separated roles, for the grants of ingest tables',
  'claims JSON': 'claims for table checks and the "own" of totals, such as {"org":"acme"}',
  'expires TIME': 'a duration (15m, 12h, 30d, 8w), a UTC date (2030-01-31) or a time; default never',
};

const FILE = { 'file PATH': 'the tokens file; default TIDEMARK_TOKENS_FILE' };
const WHERE = 'Give --tenants, --streams or both. With both, a request must match both.';
const SENDER_NOTES = [
  "Give a sender only insert: write also allows pushes, which skip a table's schema and grants.",
  'Example: tidemark token add --name shop --actions insert --streams 0.events',
];

/** This is loaded lazily, because the rules of the file need zod. */
const actions = () => import('./actions.ts');

const print: Command = {
  summary: 'create a token and its entry, without writing a file',
  options: OF_A_TOKEN,
  run: async (call) => (await actions()).print(call),
};

const add: Command = {
  summary: 'create a token, and add it to the file, which is created if needed',
  options: { ...OF_A_TOKEN, ...FILE, 'save PATH': 'write the token to this new private file instead of printing it' },
  notes: [WHERE, ...SENDER_NOTES, "Example: tidemark token add --name mobile --streams 'project-*' --expires 90d"],
  run: async (call) => (await actions()).add(call),
};

const list: Command = {
  summary: 'list the tokens and their permissions',
  options: FILE,
  notes: ['Example: tidemark token list --file tokens.json'],
  run: async (call) => (await actions()).list(call),
};

const revoke: Command = {
  summary: 'remove every token with this name or id',
  args: 'NAME|ID',
  options: FILE,
  notes: ['Example: tidemark token revoke mobile'],
  run: async (call) => (await actions()).revoke(call),
};

export const token: CommandGroup = {
  summary: 'create, list and revoke the tokens in TIDEMARK_TOKENS_FILE',
  commands: { add, list, revoke },
  bare: print,
  notes: [
    'Without a command, a token and its entry are printed, and no file is written.',
    WHERE,
    ...SENDER_NOTES,
    "Example: tidemark token add --name mobile --streams 'project-*' --expires 90d",
  ],
};
