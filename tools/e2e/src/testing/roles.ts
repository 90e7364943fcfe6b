/** The IAM role of each program that a test starts on DynamoDB. The fault proxy enforces its policies. */
import { isFaultProxy, roleKey } from '@tidemark/tools-services';

const ALL = ['Relay', 'RelayOperator', 'Ingest', 'FoldWorker'];

/** As docs/operating/dynamodb.md lists them. Every other command has no permissions. */
export const POLICIES: Readonly<Record<string, readonly string[]>> = {
  relay: ['Relay', 'RelayOperator'],
  ingest: ['Ingest'],
  'fold-worker': ['FoldWorker'],
  'tidemark log verify': ['FoldWorker'],
  'tidemark restore': ['Relay', 'RelayOperator', 'FoldWorker'],
  'tidemark log move': ALL,
  'tidemark start': ALL,
  'tidemark demo': ALL,
};

/** Adds dummy credentials with the role of the service or command line, unless `env` has a `roleKey` already. */
export function withRole(env: NodeJS.ProcessEnv, ...words: readonly string[]): NodeJS.ProcessEnv {
  const { DYNAMODB_ENDPOINT: endpoint, AWS_ACCESS_KEY_ID: given } = env;
  // A test on other stores inherits the endpoint of the developer's own server.
  if (!endpoint || endpoint === process.env.DYNAMODB_ENDPOINT) return env;
  if (!isFaultProxy(endpoint))
    throw new Error('DYNAMODB_ENDPOINT would enforce no policies: use underPolicies(endpoint), or a fault proxy');
  const runs = (program: string): boolean => program.split(' ').every((word, at) => word === words[at]);
  const [, policies = []] = Object.entries(POLICIES).find(([program]) => runs(program)) ?? [];
  const foresees = runs('tidemark doctor') && Boolean(env.FOLD_REDUCERS);
  const key = runs('tidemark tables') ? 'administrator' : roleKey(foresees ? ['FoldWorker'] : policies);
  return {
    ...env,
    AWS_ACCESS_KEY_ID: given?.startsWith(roleKey([])) ? given : key,
    AWS_SECRET_ACCESS_KEY: 'e2e',
    AWS_SESSION_TOKEN: undefined,
    AWS_PROFILE: undefined,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
}
