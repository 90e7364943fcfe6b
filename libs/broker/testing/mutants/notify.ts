import type { NotificationWatch } from '../../port.ts';
import { MemoryNotifications } from '../memory.ts';
import type { MemoryParts } from '../memory-harness.ts';

type Sending = Parameters<MemoryNotifications['send']>;

/** Broken notifications. */
export const notificationMutants: Readonly<Record<string, MemoryParts>> = {
  notifiesOneProcess: withNotifications(
    class extends MemoryNotifications {
      override send(...[owner, topic, detail]: Sending): void {
        for (const entry of this.listening) if (this.isFor(entry, owner, topic)) return entry.listener(detail);
      }
    },
  ),
  receivesItsOwn: withNotifications(
    class extends MemoryNotifications {
      override isFor(...[entry, , topic]: Parameters<MemoryNotifications['isFor']>): boolean {
        return entry.topic === topic;
      }
    },
  ),
  topicsAreOne: withNotifications(
    class extends MemoryNotifications {
      override isFor(...[entry, owner]: Parameters<MemoryNotifications['isFor']>): boolean {
        return entry.owner !== owner;
      }
    },
  ),
  cutsAtLineBreak: withNotifications(
    class extends MemoryNotifications {
      override send(...[owner, topic, detail]: Sending): void {
        super.send(owner, topic, detail.split('\n')[0]!);
      }
    },
  ),
  sendsEveryRepeat: withNotifications(
    class extends MemoryNotifications {
      #sent = 0;
      override identity(): string {
        return `${this.#sent++}`;
      }
    },
  ),
  keepsNotifications: withNotifications(
    class extends MemoryNotifications {
      readonly #kept: Sending[] = [];
      override send(...sending: Sending): void {
        this.#kept.push(sending);
        super.send(...sending);
      }
      override listen(owner: object, topic: string, listener: (detail: string) => void): NotificationWatch {
        for (const [sender, of, detail] of this.#kept) if (of === topic && sender !== owner) listener(detail);
        return super.listen(owner, topic, listener);
      }
    },
  ),
  closedWatchReceives: withNotifications(
    class extends MemoryNotifications {
      override forget(): void {}
    },
  ),
  closedBrokerReceives: withNotifications(
    class extends MemoryNotifications {
      override leave(): void {}
    },
  ),
  throwsForALostNotification: withNotifications(
    class extends MemoryNotifications {
      override notify(owner: object, topic: string, detail: string): void {
        if (!detail.isWellFormed()) throw new Error('no UTF-8 form');
        super.notify(owner, topic, detail);
      }
    },
  ),
};

function withNotifications(Notifications: typeof MemoryNotifications): MemoryParts {
  return { Notifications };
}
