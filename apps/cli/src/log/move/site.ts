import { existsSync } from 'node:fs';
import type { Broker } from '@tidemark/broker';
import { type IdTransfer, StoreLocked } from '@tidemark/dedupe';
import { Fault } from '@tidemark/kernel';
import type { LifetimeOptions, MoveEnd } from '@tidemark/lifetime';
import { queuePlace } from '@tidemark/service-kit/settings';
import { openArchive } from '@tidemark/stores/archive';
import { openBroker } from '@tidemark/stores/broker';
import { openDeduplicator } from '@tidemark/stores/dedupe';
import { dedupeFolder, opLogFile, queueFile, queueFolder, viewsFile } from '@tidemark/stores/files';
import { openOpLog, writerConfig } from '@tidemark/stores/op-log';
import { type CommandSettings, relayPostgres, storePlace } from '@tidemark/stores/settings';
import { openViews } from '@tidemark/stores/views';
import type { Views } from '@tidemark/views';
import { NO_METRICS, STORE_OPTIONS } from '../../wiring.ts';
import type { MovablePart } from './plan.ts';

/** A scan of the ids takes longer than ingest may wait for one of them. */
const DEDUPE_TIMEOUT_MS = 30_000;
const NO_ID_METRICS = { request() {}, unprocessed() {}, shortCircuit() {}, hashedId() {}, swept() {} };

/** The stores of an installation before or after a move. Each is opened when it is first used. */
export class Site {
  readonly settings: CommandSettings;
  readonly #open = new Map<string, Promise<{ close(): Promise<void> } | null>>();

  constructor(settings: CommandSettings) {
    this.settings = settings;
  }

  /** Describes where the part is, without secrets. */
  place(part: MovablePart | 'log'): string {
    const { settings } = this;
    const [url, file] = [settings.DATABASE_URL, this.file(part) ?? ''];
    switch (part) {
      case 'log':
        return storePlace(settings.RELAY_STORE, { file, url, table: settings.RELAY_DYNAMODB_TABLE });
      case 'documents':
        return storePlace(settings.FOLD_VIEWS, { file, url, table: settings.FOLD_VIEWS_TABLE });
      case 'ids':
        return storePlace(settings.INGEST_DEDUPE, { file, url, table: settings.INGEST_DEDUPE_TABLE });
      case 'queue':
        return queuePlace(settings, queueFolder(settings));
    }
  }

  /** Returns the part's file, or null if the part is on a server. */
  file(part: MovablePart | 'log'): string | null {
    const { settings } = this;
    switch (part) {
      case 'log':
        return settings.RELAY_STORE === 'sqlite' ? opLogFile(settings, settings.RELAY_SQLITE_FILE) : null;
      case 'documents':
        return settings.FOLD_VIEWS === 'sqlite' ? viewsFile(settings) : null;
      case 'ids':
        return settings.INGEST_DEDUPE === 'embedded' ? dedupeFolder(settings) : null;
      case 'queue':
        return settings.TIDEMARK_BROKER === 'embedded' ? queueFile(settings) : null;
    }
  }

  /** Opening a missing file would make an empty store of it. */
  lacks(part: MovablePart | 'log'): boolean {
    const file = this.file(part);
    return file !== null && !existsSync(file);
  }

  get hasOpenedLog(): boolean {
    return this.#open.has('log');
  }

  async log(): Promise<MoveEnd> {
    const { settings } = this;
    const cuts = Boolean(process.env.RELAY_RETENTION_FILE || settings.TIDEMARK_ARCHIVE);
    const config = { ...writerConfig(settings, cuts), moves: true };
    return {
      name: this.place('log'),
      ...(await this.#once('log', () => openOpLog(config, STORE_OPTIONS, () => NO_METRICS))),
    };
  }

  /** The log with its archive. */
  async lifetimeParts(): Promise<LifetimeOptions> {
    const { opStore: database, lifetime } = await this.log();
    return {
      ...STORE_OPTIONS,
      database,
      lifetime,
      archive: await this.#once('archive', () => openArchive(this.settings, STORE_OPTIONS)),
    };
  }

  views(): Promise<Views> {
    return this.#once('views', () => openViews(this.settings, { keepsTriggers: true }, STORE_OPTIONS));
  }

  broker(): Promise<Broker> {
    const use = { service: 'log move', check: 'broker', postgres: relayPostgres(this.settings) };
    return this.#once('broker', () => openBroker(this.settings, use, STORE_OPTIONS));
  }

  async ids(): Promise<IdTransfer> {
    const settings = { ...this.settings, INGEST_DEDUPE_TIMEOUT_MS: DEDUPE_TIMEOUT_MS };
    const use = { pool: undefined, tableMetrics: () => NO_ID_METRICS, sweepMetrics: () => NO_ID_METRICS };
    const opened = this.#once('ids', () => openDeduplicator(settings, use, STORE_OPTIONS));
    const { transfer } = await opened.catch((thrown: unknown) => {
      throw thrown instanceof StoreLocked
        ? new Fault('conflict', `${this.file('ids')} is in use: stop the services`)
        : thrown;
    });
    return transfer;
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#open.values()].map(async (store) => (await store)?.close()));
  }

  #once<Store extends { close(): Promise<void> } | null>(name: string, open: () => Promise<Store>): Promise<Store> {
    if (!this.#open.has(name)) this.#open.set(name, open());
    return this.#open.get(name) as Promise<Store>;
  }
}
