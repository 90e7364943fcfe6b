/** Several posts can end before their senders post again. */
const DIP_FACTOR = 0.9;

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
