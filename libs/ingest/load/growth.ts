/** A busy process needs up to two seconds to read a burst of small posts. */
const BURST_MS = 2500;
const SAMPLE_MS = 250;
/** Several posts can end before their senders post again. */
const DIP_FACTOR = 0.9;

interface Sample {
  readonly atMs: number;
  readonly posts: number;
}

/**
 * Tells the lasting growth of a backlog from a single jump. A burst is a jump, and so is the start of senders that wait
 * for each response. A pause of the stores is one too, because samples are taken only when they respond.
 */
export class Growth {
  /** The backlog was empty before. */
  readonly sinceMs: number;
  /** Oldest first. Only the first one can be older than a burst. */
  readonly #samples: Sample[];
  #jumpPosts = 0;

  constructor(nowMs: number) {
    this.sinceMs = nowMs;
    this.#samples = [{ atMs: nowMs, posts: 0 }];
  }

  recordArrival(posts: number): void {
    this.#jumpPosts = Math.max(this.#jumpPosts, posts - Math.min(...this.#samples.map((sample) => sample.posts)));
  }

  recordResponse(posts: number, nowMs: number): void {
    // A jump explains less once most of it is done.
    this.#jumpPosts = Math.min(this.#jumpPosts, 2 * posts);
    const samples = this.#samples;
    if (nowMs - samples.at(-1)!.atMs < SAMPLE_MS) return;
    samples.push({ atMs: nowMs, posts });
    while (nowMs - samples[1]!.atMs >= BURST_MS) samples.shift();
  }

  /** How many of the posts the largest jump does not explain. None if their number has stopped growing. */
  lastingPosts(posts: number): number {
    return this.#recentPosts(posts) > 0 ? posts - this.#jumpPosts : 0;
  }

  #recentPosts(posts: number): number {
    return posts - this.#samples[0]!.posts;
  }
}

/** Senders that wait for each response keep the number of posts constant. Independent senders hardly ever do. */
export class Plateau {
  /** Since when each new post has only replaced one that had ended. */
  sinceMs = 0;
  #posts = 0;

  recordArrival(posts: number, nowMs: number): void {
    if (posts > 1 && posts <= this.#posts && posts >= DIP_FACTOR * this.#posts) return;
    this.#posts = posts;
    this.sinceMs = nowMs;
  }
}
