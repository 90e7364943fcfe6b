import { z } from 'zod';
import { isLoopback, secret, type Settings, type SettingsRule, type SettingsShape } from './settings.ts';
import { STORE_CHOICES, STORE_DEFAULTS } from './store-defaults.ts';

/** Where a store is kept unless its own setting says otherwise. */
export const dataSettings = {
  TIDEMARK_DATA: z
    .string()
    .min(1)
    .default(STORE_DEFAULTS.TIDEMARK_DATA)
    .describe('folder of all embedded stores, relative to the working directory'),
  TIDEMARK_STORE: z
    .enum(['embedded', 'postgres'])
    .default('embedded')
    .describe(
      '`postgres` changes the defaults of RELAY_STORE, TIDEMARK_BROKER, INGEST_DEDUPE, ' +
        'FOLD_OP_STORE and FOLD_VIEWS to `postgres`; see docs/operating/postgres.md',
    ),
} satisfies SettingsShape;

/** The Postgres database, for every service that keeps something in it. */
export const postgresSettings = {
  DATABASE_URL: secret(
    z
      .string()
      .regex(/^postgres(ql)?:\/\//, 'must begin with postgres://')
      .optional()
      .describe('the Postgres database, `postgres://user:password@host:port/database?sslmode=require`'),
  ),
  DATABASE_URL_FILE: z
    .string()
    .optional()
    .describe('file with DATABASE_URL; reread for each connection, so password rotation needs no restart'),
} satisfies SettingsShape;

/** There is no default database. */
export const databaseRule: SettingsRule = (given) => {
  const choices = STORE_CHOICES.filter((name) => given[name] === 'postgres');
  if (choices.length === 0 || given['DATABASE_URL'] !== undefined) return [];
  return [`DATABASE_URL: must be set where ${choices.join(', ')} ${choices.length > 1 ? 'are' : 'is'} postgres`];
};

/** How to reach DynamoDB, for services that use it. */
export const dynamodbSettings = {
  DYNAMODB_ENDPOINT: z
    .url({ protocol: /^https?$/, error: 'must be a URL such as http://127.0.0.1:8000' })
    .optional()
    .describe(
      'URL of DynamoDB Local or another emulator; on loopback, dummy credentials are used unless a variable such as ' +
        'AWS_PROFILE names real ones; unset: AWS',
    ),
  AWS_REGION: z
    .string()
    .min(1)
    .optional()
    .describe("region of the tables; unset: the AWS profile's, or `us-east-1` if DYNAMODB_ENDPOINT is set"),
  AWS_ACCESS_KEY_ID: z.string().optional().describe('read by the AWS SDK'),
  AWS_PROFILE: z.string().optional().describe('read by the AWS SDK'),
  AWS_WEB_IDENTITY_TOKEN_FILE: z.string().optional().describe('read by the AWS SDK'),
  AWS_CONTAINER_CREDENTIALS_FULL_URI: z.string().optional().describe('read by the AWS SDK'),
  AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: z.string().optional().describe('read by the AWS SDK'),
  AWS_SHARED_CREDENTIALS_FILE: z.string().optional().describe('read by the AWS SDK'),
  AWS_CONFIG_FILE: z.string().optional().describe('read by the AWS SDK'),
} satisfies SettingsShape;

/** The name of a DynamoDB table, or its ARN for a table of another account. */
export const tableName = z
  .string()
  .regex(
    /^(arn:[\w-]+:dynamodb:[\w-]+:\d{12}:table\/)?[\w.-]{3,255}$/,
    'must be the ARN of a table, or 3 to 255 characters of A-Z, a-z, 0-9, . _ and -',
  );

/** The options of a DynamoDB client. Without `credentials` it finds them as all AWS tools do. */
export function dynamodbConfig(settings: Settings<typeof dynamodbSettings>) {
  const { DYNAMODB_ENDPOINT: endpoint, AWS_REGION: region } = settings;
  return {
    endpoint,
    region: region ?? (endpoint === undefined ? undefined : 'us-east-1'),
    credentials: madeUpCredentials(settings) ? { accessKeyId: 'none', secretAccessKey: 'none' } : undefined,
    credentialsSource: LATE_SOURCES.find((name) => settings[name] !== undefined),
  };
}

/** These point to an agent or a file that a platform may provide only after it has started the service. */
const LATE_SOURCES = [
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
  'AWS_WEB_IDENTITY_TOKEN_FILE',
] as const;
const SOURCES = [
  'AWS_ACCESS_KEY_ID',
  'AWS_PROFILE',
  'AWS_SHARED_CREDENTIALS_FILE',
  'AWS_CONFIG_FILE',
  ...LATE_SOURCES,
] as const;

/** A local DynamoDB requires a signature but accepts any, so made-up credentials are used when none are configured. */
function madeUpCredentials(settings: Settings<typeof dynamodbSettings>): boolean {
  const { DYNAMODB_ENDPOINT: endpoint } = settings;
  if (endpoint === undefined || SOURCES.some((name) => settings[name] !== undefined)) return false;
  return isLoopback(new URL(endpoint).hostname.replace(/^\[|\]$/g, ''));
}

/** Describes the database without user, password and parameters. */
export function postgresPlace(url = ''): string {
  const place = url.replace(/[?#].*$/s, '').replace(/^\w+:\/\/(?:.*@)?/s, '');
  return `postgres ${place || 'on this host'}`;
}
