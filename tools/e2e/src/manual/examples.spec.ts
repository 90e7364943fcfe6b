import { globSync } from 'node:fs';
import { type Projection, project } from '@tidemark/fold/projection';
import { root } from '../testing/root.ts';
import { blocksOf, guides, readPage } from './code-blocks.ts';

function ordersOf<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((first, at) => ordersOf(items.toSpliced(at, 1)).map((rest) => [first, ...rest]));
}

describe("the guide's projection of a Stripe subscription", () => {
  const { code } = blocksOf('docs/projections.md', 'js').find((block) => block.code.includes('customer.subscription'))!;
  const subscription: Projection = new Function(`return { kind: 'subscription', table: 'payments', ${code} }`)();
  const event = (type: string, created: number, status: string) => ({
    type: `customer.subscription.${type}`,
    created,
    data: { object: { id: 'sub_1', status } },
  });
  const [created, paid] = [event('created', 100, 'incomplete'), event('updated', 100, 'active')];
  const invoice = { type: 'invoice.paid', created: 999, data: { object: { id: 'in_1', status: 'paid' } } };

  test.each([
    ['paid in its first second', [created, paid, invoice], 'active'],
    ['paid later', [created, event('updated', 160, 'active')], 'active'],
    [
      'late, and paid again',
      [created, paid, event('updated', 500, 'past_due'), event('updated', 700, 'active')],
      'active',
    ],
    [
      'cancelled in the second of an update',
      [created, paid, event('updated', 900, 'past_due'), event('deleted', 900, 'canceled')],
      'canceled',
    ],
  ])('is right in every order of arrival for one that is %s', (_, events, status) => {
    for (const order of ordersOf(events))
      expect(project([subscription], order)).toEqual({ subscription: { sub_1: { at: expect.any(Number), status } } });
  });
});

test('SEC-1: every nginx setting of the manual names the client, so a service without authentication refuses it', () => {
  const snippets = [
    ...guides().flatMap((page) => readPage(page).split(/```|\n\|/)),
    ...globSync('docs/examples/**/*.conf', { cwd: root }).map(readPage),
  ].filter((text) => /proxy_pass \S+;/.test(text));
  expect(snippets.length).toBeGreaterThanOrEqual(3);
  const header = 'proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;';
  expect(snippets.filter((text) => !text.includes(header))).toEqual([]);
});
