import { type DedupeKey, resolveRepeats } from './port.ts';

const keyOf = (id: string): DedupeKey => ({ tenant: 'acme', table: 'clicks', id });

describe('resolveRepeats', () => {
  test('DDP-1: the store is asked for each key once, and repeats are duplicates whatever the first occurrence got', async () => {
    const asked: string[] = [];
    const claims = await resolveRepeats(['a', 'b', 'a', 'b', 'a'].map(keyOf), async (ids) => {
      asked.push(...ids.map(({ stored }) => stored));
      return ids.map(({ key }) => ({ status: 'in_flight', key }));
    });
    expect(asked).toEqual(['acme/clicks/a', 'acme/clicks/b']);
    expect(claims.map(({ status }) => status)).toEqual([
      'in_flight',
      'in_flight',
      'duplicate',
      'duplicate',
      'duplicate',
    ]);
    expect(claims.map(({ key }) => key.id)).toEqual(['a', 'b', 'a', 'b', 'a']);
  });

  test('DDP-1: without keys the store is not asked', async () => {
    await expect(resolveRepeats([], () => Promise.reject(new Error('asked')))).resolves.toEqual([]);
  });

  test('DDP-1: a store that answers too few keys is a defect', async () => {
    await expect(resolveRepeats([keyOf('a')], async () => [])).rejects.toThrow('answers every key');
  });

  test('RLY-2: an id that cannot be written as UTF-8 is refused before the store is asked', async () => {
    const reserving = resolveRepeats([keyOf('\ud800')], () => Promise.reject(new Error('asked')));
    await expect(reserving).rejects.toMatchObject({ code: 'invalid' });
  });
});
