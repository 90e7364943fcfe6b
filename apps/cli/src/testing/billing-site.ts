import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { readWatermark } from '@tidemark/fold';
import { anEvent, aTotal, field, TABLE, TableRig } from '@tidemark/fold/testing';
import { asFault } from '@tidemark/kernel';
import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import type { FoldRules, Grouping, PeriodUnit, TotalRule } from '@tidemark/tables';
import { encodePage, NO_ROWS_HEADER, type Op } from '@tidemark/wire';
import { type Printed, printedBy } from './printed.ts';

export function period(zone = 'UTC', every: PeriodUnit = 'day'): Grouping {
  return { kind: 'period', field: field('time'), every, zone };
}

export function usageTotal(changes: Parameters<typeof aTotal>[1] = {}): TotalRule {
  return aTotal('usage', { by: ['customer', period()], sum: ['price'], ...changes });
}

/** Runs commands against the real fold and queries on memory stores. The relay's responses are the test's. */
export class BillingSite {
  readonly rig: TableRig = new TableRig();
  readonly folder: string = path.join(mkdtempSync(path.join(os.tmpdir(), 'tidemark-invoices-')), 'invoices');
  /** The relay's responses, by the end of their path. */
  readonly relay: Record<string, object> = {
    '/intake/0': { pending: 0 },
    '/queues/0': { identity: null, end: 0 },
    '/intake/0/events': { has_rejects: false, former_dead_letters: 0, queue_losses: [], restores: [] },
    'events/head': { head: 0, floor: 0, erased_through: 0 },
  };
  /** Runs before each query, and may replace its response. */
  onQuery: (parameters: Record<string, string>) => Promise<HttpResponse | void> = async () => {};
  /** The parameters of the queries that have read groups. */
  readonly queriesWithRows: Record<string, string>[] = [];
  /** That of the next events. */
  arrival = '2025-12-15T00:00:00Z';
  /** Whether invoices and strict queries get `--ingest`. */
  namesIngest = true;
  readonly #ops: Op[] = [];
  #revision = 0;
  #events = 0;

  get files(): string[] {
    return existsSync(this.folder) ? readdirSync(this.folder) : [];
  }

  async define(totals: TotalRule[], more: Partial<FoldRules> = {}): Promise<void> {
    this.#revision++;
    this.rig.change(this.#revision, totals, more);
    await this.rig.finish();
  }

  /** By default an event is acme's, and has the price 1. */
  async send(...records: object[]): Promise<void> {
    for (const record of records) {
      this.#events++;
      const value = JSON.stringify({ customer: 'acme', price: 1, ...record });
      const op = anEvent(`e${this.#events}`, this.#events, { value, wallClock: this.arrival });
      this.#ops.push(op);
      await this.rig.append(TABLE, op);
    }
    await this.rig.announce(TABLE);
    await this.rig.finish();
  }

  /** Lets the relay return the events so far, in one page. */
  serveLog(): void {
    const head = this.#ops.length;
    this.relay['events/head'] = { head, floor: 0, erased_through: 0 };
    this.relay['events/ops'] = JSON.parse(encodePage(this.#ops, BigInt(head)).toString());
  }

  /** Bills a month of 2025 by customer. January is the first. */
  bill(month: number, options = ''): Promise<Printed> {
    const which = `--month 2025-${String(month).padStart(2, '0')}${month === 1 ? ' --first' : ''}`;
    return this.run(`invoice events usage PLACE --by customer ${which} --csv ${options}`);
  }

  async run(line: string | readonly string[]): Promise<Printed> {
    const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, ({ url = '', headers }) =>
      this.#respond(url, headers[NO_ROWS_HEADER.name] === NO_ROWS_HEADER.value),
    );
    const words = typeof line === 'string' ? line.trim().split(' ') : line;
    const args = words.map((word) => (word === 'PLACE' ? this.folder : word));
    const services = ['--fold', server.url, '--relay', server.url];
    if (this.namesIngest && (args[0] === 'invoice' || args.includes('--strict'))) services.push('--ingest', server.url);
    const printed = await printedBy([...args, ...services]).finally(() => server.close());
    const stderr = printed.stderr.replaceAll(this.folder, 'PLACE').replace(/ --(fold|relay|ingest) http\S+/g, '');
    return { ...printed, stderr };
  }

  remove(): void {
    rmSync(path.dirname(this.folder), { recursive: true });
  }

  async #respond(url: string, skipsRows: boolean): Promise<HttpResponse> {
    const { pathname, searchParams } = new URL(url, 'http://127.0.0.1');
    if (pathname.includes('/totals/'))
      return this.#query(path.basename(pathname), Object.fromEntries(searchParams), skipsRows);
    const body = pathname.endsWith('/watermark')
      ? await readWatermark(this.rig.views, TABLE)
      : Object.entries(this.relay).find(([end]) => pathname.endsWith(end))?.[1];
    if (body === undefined) return { status: 404, body: 'no such route' };
    return json(JSON.stringify(body, (_, value: unknown) => (typeof value === 'bigint' ? String(value) : value)));
  }

  async #query(name: string, parameters: Record<string, string>, skipsRows: boolean): Promise<HttpResponse> {
    if (!skipsRows) this.queriesWithRows.push(parameters);
    const replaced = await this.onQuery(parameters);
    if (replaced) return replaced;
    try {
      return json((await this.rig.queries().run({ stream: TABLE, name, parameters, skipsRows })).text);
    } catch (error) {
      const { code, message } = asFault(error);
      return { status: code === 'malformed' ? 400 : 404, body: message };
    }
  }
}
