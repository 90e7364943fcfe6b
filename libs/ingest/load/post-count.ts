import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';

/** The number and the sizes of some posts. */
export class PostCount {
  posts = 0;
  records = 0;
  #squares = 0;

  static of(records: number): PostCount {
    const count = new PostCount();
    count.posts = 1;
    count.records = records;
    count.#squares = records * records;
    return count;
  }

  /** The windows of the post that an average record is in. Among mixed sizes, the larger posts weigh more. */
  get windowsPerPost(): number {
    return this.posts === 0 ? 1 : windowsOf(this.#squares / this.records);
  }

  add(other: PostCount): void {
    this.posts += other.posts;
    this.records += other.records;
    this.#squares += other.#squares;
  }

  subtract(other: PostCount): void {
    this.posts -= other.posts;
    this.records -= other.records;
    this.#squares -= other.#squares;
  }
}

/** A short last window waits in the stores as long as a full one. */
export function windowsOf(records: number): number {
  return Math.ceil(records / WINDOW_RECORDS_MAX);
}
