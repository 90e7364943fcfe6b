import { forgottenIdsWarning } from './forgotten-ids.ts';

const LIVES = {
  whole: { erasedThrough: 0n, idsForgottenThrough: 0n },
  erased: { erasedThrough: 4n, idsForgottenThrough: 4n },
  calls: { erasedThrough: 0n, idsForgottenThrough: 4n },
};
type Name = keyof typeof LIVES;

function warningFor(...names: Name[]): Promise<string | null> {
  return forgottenIdsWarning({
    database: { streams: async (after: string | null) => (after === null ? names.map((stream) => ({ stream })) : []) },
    lifetime: { streams: async (streams: Name[]) => streams.map((stream) => LIVES[stream]) },
  } as never);
}

test('a restore names only the streams whose ids have expired', async () => {
  expect(await warningFor('whole', 'erased')).toBeNull();
  expect(await warningFor('whole', 'erased', 'calls')).toMatch(/^old ids of calls have expired: resend nothing older/);
});
