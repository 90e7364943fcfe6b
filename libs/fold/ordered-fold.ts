/** The result for all events of one key up to the seq `through`. */
export interface Slot {
  readonly id: string;
  through: bigint;
  /** False if it has events that the store lacks. */
  isStored: boolean;
}

/** What Tally needs of a total or a projection. A result must depend only on the events of its key and their order. */
export interface OrderedFold<Group extends Slot = Slot, Event = never, Placed = never> {
  /** The kind of its documents. */
  readonly kind: string;
  /** Returns a group without events. */
  begin(placed: Placed): Group;
  /** Raises `through` to the seq of the event, unless that changes nothing. Returns by how much `bytesOf` has grown. */
  add(group: Group, event: Event, placed: Placed): number;
  /** Returns JSON text. `null` deletes the document. */
  bodyOf(group: Group): string;
  /** Reads what `bodyOf` wrote. */
  groupOf(id: string, body: string, through: bigint): Group;
  /** An estimate of the memory that the group takes. */
  bytesOf(group: Group): number;
}

/** The one field of the document of a group or a state. */
export const BODY = 'body';

/** A part of a text keeps the whole text in memory, and groups are kept long after their records. */
export const ownCopy = (text: string): string => Buffer.from(text).toString();
