import { Inject, Injectable, type OnModuleInit } from '@nestjs/common';
import type { ConsumerKey } from '@tidemark/op-store';
import { TableConsumers, Wakeups, type Webhooks } from '@tidemark/relay';
import { ServiceContext, ServiceHooks, SETTINGS } from '@tidemark/service-kit';
import type { RelaySettings } from '../config.ts';
import { RelayStores } from '../stores/stores.module.ts';
import { openWebhooks } from './open.ts';

@Injectable()
export class WebhooksService implements OnModuleInit {
  /** Null if this relay has no webhooks file. */
  #webhooks: Webhooks | null = null;

  constructor(
    private readonly stores: RelayStores,
    private readonly rules: TableConsumers,
    private readonly wakeups: Wakeups,
    private readonly context: ServiceContext,
    private readonly hooks: ServiceHooks,
    @Inject(SETTINGS) private readonly settings: RelaySettings,
  ) {}

  /** Reads the file here and not in a factory, where Nest would log a mistake in it with a stack trace. */
  async onModuleInit(): Promise<void> {
    const { rules, wakeups, hooks } = this;
    const { database, consumers, wholeLog } = this.stores;
    const { opStore, layouts } = wholeLog;
    const stores = { lifetime: database.lifetime, consumers, opStore, layouts, rules, wakeups };
    const open = await openWebhooks(this.settings.RELAY_WEBHOOKS_FILE, stores, this.context);
    if (open === null) return;
    this.#webhooks = open.webhooks;
    hooks.addLoops(open.run);
    hooks.addWarnings(open.warnings);
  }

  async findResendObstacle(key: ConsumerKey, seq: bigint): Promise<string | null> {
    return this.#webhooks?.findResendObstacle(key, seq) ?? null;
  }

  sweepSoon(): void {
    this.#webhooks?.sweepSoon();
  }
}
