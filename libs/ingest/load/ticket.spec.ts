import { ManualTime } from '@tidemark/kernel/testing';
import { Account } from './account.ts';
import { Ticket } from './ticket.ts';

test.each([
  [0, 100],
  [250, 50],
  [400, 0],
])('OPS-4: after %i of an estimated 300 records, a post counts as %i, and after its end as none', (done, weight) => {
  const account = new Account();
  const ticket = new Ticket([account], { records: 300, weightMax: 100 }, new ManualTime(), () => {});
  ticket.advance(done);
  expect(account).toMatchObject({ posts: 1, records: weight });
  ticket.end();
  ticket.advance(20);
  expect(account).toMatchObject({ posts: 0, records: 0 });
});
