/** What all clients of the AWS SDK share: the way through a proxy, and credentials that come in time or not at all. */
import https from 'node:https';
import { type Sleeper, withTimeout } from '@tidemark/kernel';
import { sharedLookup } from './lookup.ts';

export interface AwsCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

type CredentialsSource = () => Promise<AwsCredentials>;

interface SdkSettings {
  readonly region?: string;
  readonly credentials?: AwsCredentials | CredentialsSource;
  readonly requestHandler?: object;
}

export interface SdkClient {
  readonly config: { readonly credentials: CredentialsSource };
}

/** The time limit of one search for credentials. The SDK gives up after about 4 s on a source that refuses. */
export const CREDENTIALS_MS_MAX = 10_000;
/** The time limit of one request to STS. */
const REQUEST_MS_MAX = 5000;
/** The maximum number of abandoned searches that still hang. Each holds a socket or a process. */
export const HANGING_MAX = 16;

/**
 * The agents of a `requestHandler`. They use the proxy that Node's own agent uses, which those of the SDK would pass
 * by.
 */
export function agentSettings(options: https.AgentOptions = {}) {
  const { proxyEnv } = https.globalAgent.options;
  const agent = { ...options, lookup: sharedLookup, ...(proxyEnv && { proxyEnv }) };
  return { httpAgent: agent, httpsAgent: agent };
}

/** Without `credentials` the client finds them as all AWS tools do, but fails a call if that takes too long. */
export function newSdkClient<Settings extends SdkSettings, Client extends SdkClient>(
  Sdk: new (settings: NoInfer<Settings> | SdkSettings) => Client,
  settings: Settings,
  sleeper: Sleeper,
): Client {
  if (settings.credentials !== undefined) return new Sdk(settings);
  const { region } = settings;
  const agents = agentSettings({ keepAlive: false });
  const requestHandler = { ...agents, requestTimeout: REQUEST_MS_MAX, throwOnRequestTimeout: true };
  // Only a client hands out the SDK's chain of sources. This one sends nothing but what the chain asks of STS.
  const newSource = () => new Sdk({ ...(region && { region }), requestHandler }).config.credentials;
  return new Sdk({ ...settings, credentials: boundedCredentials(newSource, sleeper) });
}

/** This error has the name of the SDK's error for missing credentials. */
class NoCredentialsInTime extends Error {
  override readonly name = 'CredentialsProviderError';
}

/**
 * The SDK waits for an agent or a program without a limit, ignores the signal of the call meanwhile, and makes all
 * later calls wait for the same answer. So a source that is late is replaced. If it answers after all it is used again,
 * because it keeps that answer and the next one would be as slow.
 */
export function boundedCredentials(newSource: () => CredentialsSource, sleeper: Sleeper): CredentialsSource {
  let current: CredentialsSource | null = null;
  const hanging = new Set<CredentialsSource>();
  return async () => {
    const source = (current ??= newSource());
    const request = async (): Promise<AwsCredentials> => {
      try {
        const credentials = await source();
        current = source;
        return credentials;
      } finally {
        hanging.delete(source);
      }
    };
    const credentials = await withTimeout(sleeper, CREDENTIALS_MS_MAX, request());
    if (credentials !== null) return credentials;
    if (current === source && hanging.size < HANGING_MAX) {
      hanging.add(source);
      current = null;
    }
    throw new NoCredentialsInTime(`the AWS credential provider did not respond within ${CREDENTIALS_MS_MAX / 1000} s`);
  };
}

/** The IAM action that an error message of AWS names, without the account, role and resource around it. */
export function deniedAction(message: string): string | undefined {
  return /\b(?:dynamodb|kms|s3):[A-Z]\w+/.exec(message)?.[0];
}
