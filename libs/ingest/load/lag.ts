import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { Window } from './in-stores.ts';

/** A window is overtaken if one of another tenant ends first, although it began this much later. */
const OVERTAKING_MS_MIN = 50;
/** Its tenant lags if the window is still in the stores after this long. */
const STUCK_MS = 1000;
/** It also lags if so many full windows in a row are this much slower than another tenant's just before. */
export const SLOWER = { windows: 5, factor: 1.2, msMin: 20 };

interface FullWindow<Tenant> {
  readonly tenant: Tenant;
  readonly ms: number;
  readonly endMs: number;
}

/** Compares the windows of tenants, to find those that wait for something that others do not. */
export class Lag<Tenant extends object> {
  /** The windows in the stores that have not been overtaken, oldest first. */
  readonly #inOrder = new Map<Window, Tenant>();
  /** Those that have, until they are reported as stuck. */
  readonly #overtaken = new Map<Window, { readonly tenant: Tenant; readonly atMs: number }>();
  /** How many full windows in a row were slower than another tenant's. Negative for those that were not. */
  readonly #slowerInRow = new WeakMap<Tenant, number>();
  #last: FullWindow<Tenant> | null = null;

  add(tenant: Tenant, window: Window): void {
    this.#inOrder.set(window, tenant);
  }

  remove(window: Window): void {
    this.#inOrder.delete(window);
    this.#overtaken.delete(window);
  }

  isOvertaken(window: Window): boolean {
    return !this.#inOrder.has(window);
  }

  /** True if the last full window of the tenant was slower than that of another. */
  wasSlower(tenant: Tenant): boolean {
    return (this.#slowerInRow.get(tenant) ?? 0) > 0;
  }

  /** True if its full windows have been as quick as those of others for so long that this is no chance. */
  keepsUp(tenant: Tenant): boolean {
    return (this.#slowerInRow.get(tenant) ?? 0) <= -SLOWER.windows;
  }

  /** The stores have responded to a window that had so many records. Returns the tenants that turn out to lag. */
  complete(tenant: Tenant, window: Window, records: number, nowMs: number): Tenant[] {
    this.#markOvertaken(tenant, window, nowMs);
    const lagging = this.#takeStuck(nowMs);
    this.remove(window);
    if (records === WINDOW_RECORDS_MAX && this.#countSlower(tenant, window, nowMs) >= SLOWER.windows)
      lagging.push(tenant);
    return lagging;
  }

  #markOvertaken(by: Tenant, completed: Window, nowMs: number): void {
    for (const [window, tenant] of this.#inOrder) {
      if (window.sinceMs + OVERTAKING_MS_MIN >= completed.sinceMs) return;
      if (tenant === by) continue;
      this.#inOrder.delete(window);
      this.#overtaken.set(window, { tenant, atMs: nowMs });
    }
  }

  #takeStuck(nowMs: number): Tenant[] {
    const tenants: Tenant[] = [];
    for (const [window, { tenant, atMs }] of this.#overtaken) {
      if (nowMs - atMs < STUCK_MS) break;
      this.#overtaken.delete(window);
      tenants.push(tenant);
    }
    return tenants;
  }

  #countSlower(tenant: Tenant, window: Window, nowMs: number): number {
    const ms = nowMs - window.sinceMs;
    const other = this.#last;
    this.#last = { tenant, ms, endMs: nowMs };
    const before = this.#slowerInRow.get(tenant) ?? 0;
    if (other === null || other.tenant === tenant || other.endMs < window.sinceMs) return before;
    const inRow =
      ms > Math.max(SLOWER.factor * other.ms, other.ms + SLOWER.msMin)
        ? Math.max(before, 0) + 1
        : Math.min(before, 0) - 1;
    this.#slowerInRow.set(tenant, inRow);
    return inRow;
  }
}
