import { TransactWriteItemsCommand } from '@aws-sdk/client-dynamodb';
import {
  responseKindOf,
  cancellationReasons,
  isCertain,
  mapWriteError,
  nameOf,
  type SendOptions,
} from '@tidemark/driver/dynamodb';
import type { Random } from '@tidemark/kernel';
import { type Round, transactItems } from './append-round.ts';
import type { OpsTable } from './ops-table.ts';
import { type RoundCancellation, settleRound } from './settle-round.ts';

/**
 * `isCertain` is false when an earlier attempt got no answer: it may still commit the round, whatever the answer to the
 * last one was.
 */
export type RoundResponse = (RoundCancellation | { readonly kind: 'stored' } | { readonly kind: 'unanswered' }) & {
  readonly isCertain: boolean;
};

/** DynamoDB remembers a transaction's token for ten minutes, and executes it once. */
const TOKEN_BYTES = 16;

/**
 * Sends a round, with a token of its own: repeats are executed once. Rejects with a Fault when DynamoDB refuses the
 * call itself.
 */
export async function transact(
  table: OpsTable,
  stream: string,
  round: Round,
  random: Random,
  options: SendOptions,
): Promise<RoundResponse> {
  const command = new TransactWriteItemsCommand({
    TransactItems: transactItems(table.name, stream, round),
    ClientRequestToken: Buffer.from(random.bytes(TOKEN_BYTES)).toString('hex'),
  });
  try {
    await table.client.send(command, options);
    return { kind: 'stored', isCertain: true };
  } catch (thrown) {
    if (nameOf(thrown) === 'TransactionCanceledException') {
      return { ...settleRound(round, cancellationReasons(thrown)), isCertain: isCertain(thrown) };
    }
    const responseKind = responseKindOf(thrown);
    if (responseKind === 'throttled') return { kind: 'throttled', isCertain: isCertain(thrown) };
    if (responseKind === 'none') return { kind: 'unanswered', isCertain: false };
    throw mapWriteError(thrown, table.name);
  }
}
