import { churnMap } from '../core/churn-map.ts';
import { type Journal, noJournal } from '../core/journal.ts';
import type { Time } from '../core/time.ts';
import type { Consumer } from './delivery.ts';
import { msOf, type PubsubMessage, sizeOf } from './messages.ts';

/** A message in one subscription's backlog, kept for as long as it may still be delivered. */
export type Item = {
  readonly serial: number;
  readonly message: PubsubMessage;
  readonly bytes: number;
  /** The number of deliveries that ended with a nack or an expired deadline. */
  failures: number;
  deliveries: number;
  /**
   * Whether the message was acked. It is still kept if the subscription retains acked messages, or
   * while a redelivery of an earlier message with its ordering key would redeliver it too.
   */
  acked: boolean;
  /** The message has been removed from the backlog, so queues that still hold it skip it. */
  gone: boolean;
  /**
   * The injected fault `redeliver-after-ack` has already redelivered this message, and will not
   * again.
   */
  replayed: boolean;
  lease: Lease | undefined;
};

/** An outstanding delivery. It ends with an ack, a nack or its deadline. */
export type Lease = {
  readonly ackId: string;
  readonly item: Item;
  readonly consumer: Consumer;
  untilMs: number;
  /**
   * An injected fault dropped the client's ack, so no further answer will come for this delivery.
   */
  isAckDropped?: true;
};

export type ItemsParts = {
  readonly time: Time;
  readonly journal: Journal;
  readonly name: string;
  readonly retentionMs: () => number;
  readonly retainsAcked: () => boolean;
  /** Called when a message's retention period ends. */
  readonly expire: (item: Item) => void;
};

type Saved = {
  readonly message: PubsubMessage;
  readonly failures: number;
  readonly acked: boolean;
};

/** Stores a subscription's messages in publish order, and loads those saved in the data folder. */
export function createItems({
  time,
  journal,
  name,
  retentionMs,
  retainsAcked,
  expire,
}: ItemsParts) {
  const kind = `pubsub/messages of ${name}`;
  const items = churnMap<number, Item>();
  /** Acked messages that are kept only for seeks. */
  const retained = new Set<Item>();
  let serials = 0;
  let size = 0;
  let cancelSweep: (() => void) | undefined;

  const keyOf = ({ serial }: Item) => String(serial).padStart(16, '0');
  const isPersistent = journal !== noJournal;
  const persist = (item: Item) => {
    const { message, failures, acked } = item;
    if (isPersistent) journal.put(kind, keyOf(item), { message, failures, acked } satisfies Saved);
  };
  const forget = (item: Item) => {
    if (isPersistent) journal.delete(kind, keyOf(item));
  };

  const expiresAtMsOf = ({ message }: Item) => msOf(message.publishTime) + retentionMs();
  /** One timer serves all messages, because they expire in publish order. */
  const arm = () => {
    const [oldest] = items.values();
    cancelSweep = oldest && time.at(expiresAtMsOf(oldest), sweep);
  };
  const sweep = () => {
    const nowMs = time.nowMs();
    for (const item of items.values()) {
      if (expiresAtMsOf(item) > nowMs) break;
      expire(item);
    }
    arm();
  };
  const remove = (item: Item) => {
    if (!items.delete(item.serial)) return;
    retained.delete(item);
    if (!item.acked) size -= 1;
    item.gone = true;
    forget(item);
  };
  const release = (item: Item) => {
    if (retainsAcked()) retained.add(item);
    else remove(item);
  };
  const dropUnretained = () => {
    if (!retainsAcked()) for (const item of retained) remove(item);
  };
  const store = (serial: number, message: PubsubMessage, failures: number, acked: boolean) => {
    const bytes = sizeOf(message);
    const item: Item = {
      serial,
      message,
      bytes,
      failures,
      deliveries: 0,
      acked,
      gone: false,
      replayed: false,
      lease: undefined,
    };
    items.add(serial, item);
    if (acked) retained.add(item);
    else size += 1;
    cancelSweep ??= time.at(expiresAtMsOf(item), sweep);
    return item;
  };

  for (const [key, { message, failures, acked }] of journal.load<Saved>(kind)) {
    serials = Number(key);
    store(serials, message, failures, acked);
  }
  dropUnretained();
  return {
    add(message: PubsubMessage, { failures = 0, acked = false } = {}): Item {
      const item = store(++serials, message, failures, acked);
      persist(item);
      return item;
    },
    failed(item: Item): void {
      item.failures += 1;
      persist(item);
    },
    acked(item: Item): void {
      item.acked = true;
      size -= 1;
      // Keep an acked message on disk only if the subscription retains acked messages. Ordering
      // does not need it there, because no acked message is redelivered after a restart.
      if (retainsAcked()) persist(item);
      else forget(item);
    },
    /** Marks an acked message as unacked, for redelivery. */
    revived(item: Item): void {
      item.acked = false;
      size += 1;
      persist(item);
    },
    /**
     * Removes an acked message, unless the subscription retains acked messages. Call it once no
     * redelivery of an earlier message with the same ordering key can bring the message back.
     */
    release,
    remove,
    unacked: (): readonly Item[] => [...items.values()].filter(({ acked }) => !acked),
    all: (): readonly Item[] => [...items.values()],
    size: (): number => size,
    /** Applies changed retention settings. */
    follow(): void {
      dropUnretained();
      cancelSweep?.();
      arm();
    },
    clear(): void {
      for (const item of items.values()) remove(item);
      cancelSweep?.();
      cancelSweep = undefined;
    },
    close(): void {
      cancelSweep?.();
    },
  };
}
