/** Chooses the tenant of each request, and counts each tenant's events. Tenants are named 0, 1, 2 and so on. */
export class Tenants {
  readonly #events: number[];
  #requests = 0;

  constructor(count: number) {
    this.#events = Array.from({ length: count }, () => 0);
  }

  get all(): number[] {
    return [...this.#events.keys()];
  }

  /** The first requests reach every tenant once, so that a warm-up opens all queues. Later ones choose at random. */
  assign(events: number): number {
    const { length } = this.#events;
    const tenant = this.#requests < length ? this.#requests : Math.floor(Math.random() * length);
    this.#requests++;
    this.#events[tenant] = this.eventsOf(tenant) + events;
    return tenant;
  }

  eventsOf(tenant: number): number {
    return this.#events[tenant] ?? 0;
  }
}
