import { type Clock, Fault, PRESENCE_BODY_BYTES_MAX } from '@tidemark/kernel';
import type { PresenceBoard } from '@tidemark/op-store';
import { announcementProblem, decodeAnnouncement } from '@tidemark/wire';
import type { Machines } from '@tidemark/wire/responses';

/** A machine is forgotten when it was silent for so long: 30 days. */
const PRESENCE_RETENTION_SECS = 2_592_000n;
const MACHINES_MAX = 100;

/**
 * Which machines announced themselves to a stream lately (RLY-15). What they claim is not checked, and gives no rights.
 */
export class PresenceService {
  readonly #board: PresenceBoard;
  readonly #clock: Clock;

  constructor(board: PresenceBoard, clock: Clock) {
    this.#board = board;
    this.#clock = clock;
  }

  /** Throws `too_large`, `malformed` (also for a value out of bounds), or `invalid` for a wrong shape. */
  async announce(stream: string, body: Uint8Array): Promise<void> {
    if (body.length > PRESENCE_BODY_BYTES_MAX) {
      throw new Fault('too_large', `request body exceeded ${PRESENCE_BODY_BYTES_MAX} bytes`);
    }
    const announcement = decodeAnnouncement(body);
    const problem = announcementProblem(announcement);
    if (problem !== null) throw new Fault('malformed', problem);
    const now = this.#nowSecs();
    await this.#board.announce(stream, announcement, now, now - PRESENCE_RETENTION_SECS);
  }

  /** The most recent first. */
  async list(stream: string): Promise<Machines> {
    const now = this.#nowSecs();
    const { machines, truncated } = await this.#board.machines(stream, now - PRESENCE_RETENTION_SECS, MACHINES_MAX);
    const rows = machines.map(({ machineId, name, lastSeenSecs, intervalSecs }) => {
      const age_secs = now > lastSeenSecs ? now - lastSeenSecs : 0n;
      return { machine_id: machineId, name, last_seen: lastSeenSecs, age_secs, interval_secs: intervalSecs };
    });
    return { machines: rows, truncated };
  }

  /** Forgets all machines of the stream. One that is still running announces itself again. */
  clear(stream: string): Promise<void> {
    return this.#board.clear(stream);
  }

  /** A clock before 1970 reads 0. */
  #nowSecs(): bigint {
    return BigInt(Math.max(0, Math.floor(this.#clock.now() / 1000)));
  }
}
