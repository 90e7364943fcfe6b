import { deepEqual, doesNotThrow, rejects } from 'node:assert/strict';
import { type Broker, NOTIFICATION_BYTES_MAX, type NotificationWatch } from '../../port.ts';
import type { BrokerCase, BrokerHarness } from './harness.ts';
import { passPart, within } from './timers.ts';

const TOPIC = 'appended';
/** Sent last: a listener that received it has received everything before it that it will ever get. */
const LAST = 'last';

export const notifyCases: readonly BrokerCase[] = [
  {
    title: 'RLY-14: the listeners of every other process receive a notification',
    kills: 'notifiesOneProcess',
    async run(harness) {
      const sender = await harness.open();
      const receivers = await Promise.all([1, 2].map(async () => Receiver.of(harness, await harness.open())));
      sender.notify(TOPIC, 'a');
      sender.notify(TOPIC, LAST);
      for (const receiver of receivers) deepEqual(await receiver.untilLast(), ['a']);
    },
  },
  {
    title: 'RLY-14: a process does not receive its own notifications',
    kills: 'receivesItsOwn',
    async run(harness) {
      const [sender, other] = [await harness.open(), await harness.open()];
      const receiver = await Receiver.of(harness, sender);
      sender.notify(TOPIC, 'own');
      const others = await Receiver.of(harness, other);
      sender.notify(TOPIC, LAST);
      await others.untilLast();
      other.notify(TOPIC, LAST);
      deepEqual(await receiver.untilLast(), []);
    },
  },
  {
    title: 'RLY-14: a listener receives no notifications of other topics',
    kills: 'topicsAreOne',
    async run(harness) {
      const { sender, receiver } = await senderAndReceiver(harness);
      sender.notify('another', 'a');
      sender.notify(TOPIC, LAST);
      deepEqual(await receiver.untilLast(), []);
    },
  },
  {
    title: 'RLY-14: any text arrives unchanged, up to the maximum size',
    kills: 'cutsAtLineBreak',
    async run(harness) {
      const { sender, receiver } = await senderAndReceiver(harness);
      const texts = ['', ' ', '"]', 'a\nb\r\n', 'nul\0', 'é𝄞\u2028', 'x'.repeat(NOTIFICATION_BYTES_MAX - TOPIC.length)];
      for (const text of texts) sender.notify(TOPIC, text);
      sender.notify(TOPIC, LAST);
      deepEqual(await receiver.untilLast(), texts);
    },
  },
  {
    title: 'RLY-14: equal notifications of one turn are sent once, and those of a later turn again',
    kills: 'sendsEveryRepeat',
    async run(harness) {
      const { sender, receiver } = await senderAndReceiver(harness);
      for (let n = 0; n < 100; n++) sender.notify(TOPIC, `s${n % 2}`);
      await passPart(harness, 100);
      sender.notify(TOPIC, 's1');
      sender.notify(TOPIC, LAST);
      deepEqual(await receiver.untilLast(), ['s0', 's1', 's1']);
    },
  },
  {
    title: 'RLY-14: a notification is not stored for later listeners',
    kills: 'keepsNotifications',
    async run(harness) {
      const { sender, receiver } = await senderAndReceiver(harness);
      sender.notify(TOPIC, 'early');
      sender.notify(TOPIC, LAST);
      await receiver.untilLast();
      await receiver.watch.close();
      const late = await Receiver.of(harness, await harness.open());
      sender.notify(TOPIC, LAST);
      deepEqual(await late.untilLast(), []);
    },
  },
  {
    title: 'RLY-14: a closed watch receives nothing more, and other watches continue',
    kills: 'closedWatchReceives',
    async run(harness) {
      const { sender, receiver } = await senderAndReceiver(harness);
      const closed = await Receiver.of(harness, receiver.broker);
      await closed.watch.close();
      await closed.watch.close();
      sender.notify(TOPIC, 'a');
      sender.notify(TOPIC, LAST);
      deepEqual(await receiver.untilLast(), ['a']);
      deepEqual(closed.received, []);
    },
  },
  {
    title: 'RLY-14: a closed broker receives nothing more, and the others do',
    kills: 'closedBrokerReceives',
    alsoFails: ['closedStillStores'],
    async run(harness) {
      const { sender, receiver } = await senderAndReceiver(harness);
      const gone = await Receiver.of(harness, await harness.open());
      await gone.broker.close();
      await rejects(
        gone.broker.onNotify(TOPIC, () => {}),
        { code: 'unavailable' },
      );
      sender.notify(TOPIC, 'a');
      sender.notify(TOPIC, LAST);
      deepEqual(await receiver.untilLast(), ['a']);
      deepEqual(gone.received, []);
    },
  },
  {
    title: 'RLY-14: a notification that cannot be sent is dropped silently',
    kills: 'throwsForALostNotification',
    async run(harness) {
      const { sender, receiver } = await senderAndReceiver(harness);
      doesNotThrow(() => sender.notify(TOPIC, 'x'.repeat(NOTIFICATION_BYTES_MAX)));
      doesNotThrow(() => sender.notify(TOPIC, 'lone \ud800'));
      sender.notify(TOPIC, LAST);
      deepEqual(await receiver.untilLast(), []);
      await sender.close();
      doesNotThrow(() => sender.notify(TOPIC, 'closed'));
    },
  },
];

/** What one process receives of the topic. */
class Receiver {
  readonly received: string[] = [];
  readonly broker: Broker;
  readonly #harness: BrokerHarness;
  #last = 0;
  #watch: NotificationWatch | undefined;
  #onLast: () => void = () => {};

  private constructor(harness: BrokerHarness, broker: Broker) {
    this.#harness = harness;
    this.broker = broker;
  }

  static async of(harness: BrokerHarness, broker: Broker): Promise<Receiver> {
    const receiver = new Receiver(harness, broker);
    receiver.#watch = await broker.onNotify(TOPIC, (detail) => receiver.#receive(detail));
    return receiver;
  }

  get watch(): NotificationWatch {
    return this.#watch!;
  }

  /** What was received before LAST. */
  async untilLast(): Promise<string[]> {
    const last = new Promise<void>((resolve) => (this.#onLast = resolve));
    if (this.#last > 0) this.#onLast();
    await within(this.#harness, 5000, last);
    return this.received;
  }

  #receive(detail: string): void {
    if (detail !== LAST) return void this.received.push(detail);
    this.#last++;
    this.#onLast();
  }
}

async function senderAndReceiver(harness: BrokerHarness): Promise<{ sender: Broker; receiver: Receiver }> {
  const sender = await harness.open();
  return { sender, receiver: await Receiver.of(harness, await harness.open()) };
}
