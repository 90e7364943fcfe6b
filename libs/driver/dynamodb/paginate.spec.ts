import { paginate } from './paginate.ts';

test('paging continues after an empty page, and reads no page before it is needed', async () => {
  const key = { pk: { S: 'a' } };
  const starts: unknown[] = [];
  const pages = paginate(async (from) => {
    starts.push(from);
    return from === undefined ? { Items: [], LastEvaluatedKey: key } : { Items: [key] };
  });
  await pages.next();
  expect(starts).toEqual([undefined]);
  expect((await pages.next()).value).toEqual({ Items: [key] });
  expect((await pages.next()).done).toBe(true);
  expect(starts).toEqual([undefined, key]);
});
