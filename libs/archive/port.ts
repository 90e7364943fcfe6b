import { Fault } from '@tidemark/kernel';

/**
 * Plain files, at the top or in one folder: `name` or `folder/name`. Names consist of ASCII letters, digits and
 * `._-%~`, and do not begin with a dot. Strongly consistent; any number of processes may share it.
 *
 * Faults name the archive: `unavailable` (unreachable, or it refuses), `disk_full`. A write that failed may be stored,
 * but never in part.
 */
export interface Archive {
  /** Describes the archive in messages, without secrets. */
  readonly where: string;
  /** Creates or replaces the file, atomically. Durable when it resolves. */
  put(name: string, bytes: Uint8Array): Promise<void>;
  /**
   * Like `put`, but never replaces a file. False if the name is taken or another writer interfered: list the folder to
   * see what is there. Some S3-compatible servers ignore the condition, so test it before you rely on it.
   */
  create(name: string, bytes: Uint8Array): Promise<boolean>;
  /**
   * The temporary files of running or interrupted calls of `create` for the folder, as names for `remove`. Each
   * contains the name of its file. They are kept from other programs that read the folder.
   */
  unfinished(folder: string): Promise<string[]>;
  /** The last `length` bytes, or all of a shorter file. Otherwise like `get`. */
  tail(name: string, length: number): Promise<Buffer | null>;
  /** Null if there is no such file. Throws {@link ColdFile}. */
  get(name: string): Promise<Buffer | null>;
  /**
   * The names within the folder, or at the top for `.`, sorted. What an interrupted `put` left is listed as the name of
   * its file and a suffix.
   */
  files(folder: string): Promise<string[]>;
  /** Returns the names of the folders, sorted. */
  folders(): Promise<string[]>;
  /** Removes the file durably. It is idempotent. */
  remove(name: string): Promise<void>;
  close(): Promise<void>;
}

/**
 * The file exists, but in a class of storage that cannot be read before an operator fetches it back. `put` replaces it.
 */
export class ColdFile extends Fault {
  constructor(name: string, where: string, cause?: unknown) {
    const fix =
      'restore it and copy it onto itself in a class that can be read immediately, and change the lifecycle rule that has moved it';
    super('misconfigured', `${name} in ${where} is in cold storage, such as Glacier: ${fix}`, { cause });
  }
}
