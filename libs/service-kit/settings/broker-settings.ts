import { existsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { z } from 'zod';
import type { Logger } from '@tidemark/kernel';
import { type Settings, type SettingsRule, type SettingsShape, unreadable } from './settings.ts';
import { STORE_DEFAULTS } from './store-defaults.ts';
import { postgresPlace } from './store-settings.ts';

const file = () => z.string().min(1).optional();

/** How to reach the broker. Secrets can only be in files, which are read again at every connect. */
export const brokerSettings = {
  TIDEMARK_BROKER: z
    .enum(['embedded', 'postgres', 'nats'])
    .default(STORE_DEFAULTS.TIDEMARK_BROKER)
    .describe(
      "the queue's store: files in TIDEMARK_DATA (for one host), tables in DATABASE_URL, or " +
        'NATS JetStream; to change it, see docs/operating/running.md#another-broker',
    ),
  NATS_URL: z
    .string()
    .regex(
      /^(nats|tls):\/\/[^\s/@,]+(?:,\1:\/\/[^\s/@,]+)*,?$/,
      'must be nats://host:port or tls://host:port, or several of one kind, comma-separated',
    )
    .optional()
    .describe(
      'comma-separated servers, such as `nats://127.0.0.1:4222`, without user ' +
        'or password; use `tls://` for all of them to require TLS',
    ),
  TIDEMARK_NATS_PREFIX: z
    .string()
    .regex(/^[a-z0-9_-]{1,32}$/, 'must be 1 to 32 characters of a-z, 0-9, _ and -')
    .default('tidemark')
    .describe('prefix of all NATS names, to isolate installations'),
  TIDEMARK_NATS_MANAGE_STREAMS: z
    .enum(['0', '1'])
    .transform((digit) => digit === '1')
    .prefault('1')
    .describe('`1`: the services create and resize streams and consumers; `0`: you do, and they only verify them'),
  TIDEMARK_NATS_REPLICAS: z.coerce
    .number()
    .int()
    .min(1)
    .max(5)
    .optional()
    .describe('replicas per stream; unset: unchanged, initially 3 on a cluster and otherwise 1'),
  TIDEMARK_NATS_CREDS_FILE: file().describe('NATS credentials file (JWT and seed)'),
  TIDEMARK_NATS_NKEY_FILE: file().describe('file with an nkey seed'),
  TIDEMARK_NATS_USER: z.string().min(1).optional().describe('NATS user; requires TIDEMARK_NATS_PASSWORD_FILE'),
  TIDEMARK_NATS_PASSWORD_FILE: file().describe('file with the password of TIDEMARK_NATS_USER'),
  TIDEMARK_NATS_CA_FILE: file().describe('PEM file with the trusted CA certificates; unset: those of Node'),
  TIDEMARK_NATS_CERT_FILE: file().describe('PEM file with a client certificate, if the server requires one'),
  TIDEMARK_NATS_KEY_FILE: file().describe('PEM file with its key'),
} satisfies SettingsShape;

const WAYS_IN = ['TIDEMARK_NATS_CREDS_FILE', 'TIDEMARK_NATS_NKEY_FILE', 'TIDEMARK_NATS_USER'];
const PAIRS = [
  ['TIDEMARK_NATS_USER', 'TIDEMARK_NATS_PASSWORD_FILE'],
  ['TIDEMARK_NATS_CERT_FILE', 'TIDEMARK_NATS_KEY_FILE'],
] as const;

/** Rules between these settings, for services that use the broker. */
export const brokerRule: SettingsRule = (given) => {
  if (given.TIDEMARK_BROKER !== 'nats') return [];
  const ways = WAYS_IN.filter((name) => given[name] !== undefined);
  return [
    ...(given.NATS_URL === undefined ? ['NATS_URL: must be set when TIDEMARK_BROKER is nats'] : []),
    ...(ways.length > 1 ? [`${ways.join(', ')}: only one of them may be set`] : []),
    ...PAIRS.flatMap(([one, other]) => {
      if ((given[one] === undefined) === (given[other] === undefined)) return [];
      const [absent, present] = given[one] === undefined ? [one, other] : [other, one];
      return [`${absent}: must be set together with ${present}`];
    }),
  ];
};

/** The files for the connection to NATS must be readable. */
export const brokerFilesRule: SettingsRule = (given) =>
  given.TIDEMARK_BROKER !== 'nats'
    ? []
    : Object.entries(given).flatMap(([name, file]) =>
        /^TIDEMARK_NATS_\w+_FILE$/.test(name) ? unreadable(name, file) : [],
      );

export type BrokerSettings = Settings<typeof brokerSettings>;

/** The options of a connection to NATS. */
export function natsSettings(settings: BrokerSettings) {
  const tls = {
    ...(settings.TIDEMARK_NATS_CA_FILE !== undefined && { caFile: settings.TIDEMARK_NATS_CA_FILE }),
    ...(settings.TIDEMARK_NATS_CERT_FILE !== undefined && { certFile: settings.TIDEMARK_NATS_CERT_FILE }),
    ...(settings.TIDEMARK_NATS_KEY_FILE !== undefined && { keyFile: settings.TIDEMARK_NATS_KEY_FILE }),
  };
  const auth = natsAuth(settings);
  return {
    servers: settings.NATS_URL as string,
    prefix: settings.TIDEMARK_NATS_PREFIX,
    manageStreams: settings.TIDEMARK_NATS_MANAGE_STREAMS,
    replicas: settings.TIDEMARK_NATS_REPLICAS,
    ...(auth !== undefined && { auth }),
    ...(Object.keys(tls).length > 0 && { tls }),
  };
}

/** The place of the queue, for the startup log line. `folder`: that of the embedded queue. */
export function queuePlace(
  settings: BrokerSettings & { readonly DATABASE_URL?: string | undefined },
  folder: string,
): string {
  switch (settings.TIDEMARK_BROKER) {
    case 'nats':
      return `nats ${settings.NATS_URL}`;
    case 'postgres':
      return postgresPlace(settings.DATABASE_URL);
    case 'embedded':
      return `embedded ${path.resolve(folder)}`;
  }
}

type DataFolder = { readonly TIDEMARK_DATA: string };

type Database = { readonly DATABASE_URL?: string | undefined };

/** File in the data folder that tells where else events may be queued. */
export function brokerNote({ TIDEMARK_DATA }: DataFolder, broker: 'nats' | 'postgres'): string {
  return path.join(TIDEMARK_DATA, `${broker}.json`);
}

/** Writes that file, so that a relay which later starts with another broker finds the events that are left there. */
export function noteBroker(settings: BrokerSettings & DataFolder & Database, log: Pick<Logger, 'warn'>): void {
  const { TIDEMARK_BROKER: broker } = settings;
  if (broker === 'embedded' || !existsSync(settings.TIDEMARK_DATA)) return;
  // The note leaves out the URL, which may hold a password.
  const note = broker === 'nats' ? natsSettings(settings) : { place: postgresPlace(settings.DATABASE_URL) };
  try {
    writeFileSync(brokerNote(settings, broker), JSON.stringify(note));
  } catch (thrown) {
    log.warn(
      { err: thrown },
      `cannot write to the data folder: after a change of TIDEMARK_BROKER, events left in ${broker} will not be found`,
    );
  }
}

function natsAuth(settings: BrokerSettings) {
  const { TIDEMARK_NATS_CREDS_FILE: creds, TIDEMARK_NATS_NKEY_FILE: seedFile, TIDEMARK_NATS_USER: user } = settings;
  if (creds !== undefined) return { kind: 'creds', file: creds } as const;
  if (seedFile !== undefined) return { kind: 'nkey', seedFile } as const;
  if (user === undefined) return undefined;
  return { kind: 'password', user, passwordFile: settings.TIDEMARK_NATS_PASSWORD_FILE as string } as const;
}
