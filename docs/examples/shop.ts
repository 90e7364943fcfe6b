import type { Declaration } from 'tidemark/projection';

/** Products of a shop, with merges that tasks.json does not use. */
export default {
  version: 1,
  domains: {
    shop: {
      revision: 0,
      documents: {
        product: {
          name: 'last',
          price: { merge: 'last', indexed: true },
          highest_bid: 'last',
          sold: 'counter',
          tags: 'grow_only',
        },
      },
      ops: [
        {
          when: { target_kind: 'product', op_type: 'set', field: 'name' },
          read: { value: 'text' },
          writes: [{ kind: 'product', id: '{target_id}', set: { name: '{value}' } }],
        },
        // A fixed price wins over every other price, even a later one.
        {
          when: { target_kind: 'product', op_type: 'set', field: 'price' },
          read: { value: 'integer' },
          writes: [{ kind: 'product', id: '{target_id}', rank: 0, set: { price: '{value}' } }],
        },
        {
          when: { target_kind: 'product', op_type: 'fix', field: 'price' },
          read: { value: 'integer' },
          writes: [{ kind: 'product', id: '{target_id}', rank: 1, set: { price: '{value}' } }],
        },
        // The highest amount wins, in any order; of equal amounts the latest.
        {
          when: { target_kind: 'product', op_type: 'bid' },
          read: { value: { json: { amount: 'integer', terms: 'json?', agent: 'integer?' } } },
          writes: [
            {
              kind: 'product',
              id: '{target_id}',
              rank: '{value.amount}',
              set: {
                highest_bid: {
                  amount: '{value.amount}',
                  bidder: '{author}',
                  terms: '{value.terms}',
                  agent: '{value.agent}',
                },
              },
            },
          ],
        },
        // The total that the till (the op's site) has sold so far, not an increment, so that a repeated op counts once.
        {
          when: { target_kind: 'product', op_type: 'count', field: 'sold' },
          read: { value: 'integer' },
          writes: [{ kind: 'product', id: '{target_id}', count: { sold: '{value}' } }],
        },
        {
          when: { target_kind: 'product', op_type: 'tag' },
          read: { value: 'text' },
          writes: [{ kind: 'product', id: '{target_id}', add: { tags: '{value}' } }],
        },
      ],
    },
  },
} satisfies Declaration;
