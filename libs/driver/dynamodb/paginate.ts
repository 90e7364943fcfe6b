import type { AttributeValue } from '@aws-sdk/client-dynamodb';

type StartKey = Record<string, AttributeValue> | undefined;

/** Yields the pages of a Query or Scan, each read on demand. An empty page need not be the last one. */
export async function* paginate<Page extends { readonly LastEvaluatedKey?: StartKey }>(
  read: (from: StartKey) => Promise<Page>,
): AsyncGenerator<Page> {
  let from: StartKey;
  do {
    const page = await read(from);
    yield page;
    from = page.LastEvaluatedKey;
  } while (from !== undefined);
}
