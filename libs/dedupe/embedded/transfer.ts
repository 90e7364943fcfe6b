import { storedKeyOf } from '../index.ts';
import { type KnownId, knownId, type ListedIds, parseStoredKey } from '../transfer.ts';
import { commitEndMs, eventKey, expiresAtNs, fingerprintKey, readEvent, readFingerprint, stateOf } from './format.ts';
import type { Put } from './level-folder.ts';
import { eventPut, putsOf } from './puts.ts';
import type { ReserveOptions } from './reserve.ts';

const PAGE_ENTRIES = 2000;

export function embeddedTransfer(options: ReserveOptions): ListedIds {
  return {
    kind: 'listed',
    list: () => list(options),
    remember: async (ids) => void (await options.writes.write(ids.flatMap(entriesOf))),
  };
}

async function* list({ level, clock }: ReserveOptions): AsyncGenerator<readonly (KnownId | null)[]> {
  let entries = await level.scan('', PAGE_ENTRIES);
  for (; entries.length > 0; entries = await level.scan(entries.at(-1)![0], PAGE_ENTRIES)) {
    // No other entry has the shape of a commit.
    const commits = entries.filter(([, value]) => stateOf(value, clock.now()) === 'live');
    const events = await level.getMany(commits.map(([stored]) => eventKey(stored)));
    const fingerprints = await level.getMany(commits.map(([stored]) => fingerprintKey(stored)));
    yield commits.map(([stored, commit], at) => {
      const key = parseStoredKey(stored);
      const occurrence = (events[at] && readEvent(events[at])?.occurrence) ?? 0;
      return key && knownId(key, readFingerprint(commit, fingerprints[at]), occurrence, commitEndMs(commit));
    });
  }
}

function entriesOf(id: KnownId): Put[] {
  const { key, occurrence, endsMs } = id;
  const commit = putsOf({ key, stored: storedKeyOf(key) }, expiresAtNs(0, endsMs ?? 0));
  return occurrence === 0 ? commit : [...commit, eventPut(id, endsMs ?? Number.MAX_SAFE_INTEGER)];
}
