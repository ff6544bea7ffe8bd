import { readyQueue } from '../core/ready-queue.ts';
import type { Time } from '../core/time.ts';
import type { Item } from './items.ts';
import { type OrderedKey, orderedKey } from './ordered-key.ts';

/**
 * A subscription's messages that await delivery: one FIFO queue for unordered messages, and one for
 * each ordering key.
 */
export type Queue = {
  /**
   * Appends an item to its queue. `delayMs` delays the item, and with it the item's whole ordering
   * key.
   */
  push(item: Item, delayMs?: number): void;
  /**
   * Offers the deliverable items in order, one batch per ordering key, until `admit` rejects an
   * item.
   */
  offer(keyBatch: number, admit: (item: Item) => boolean): void;
  /** Records an ack. Returns the acked items that can no longer be redelivered with their key. */
  acked(item: Item): readonly Item[];
  /** Removes an item permanently. The result is the same as for `acked`. */
  dropped(item: Item): readonly Item[];
  /**
   * Requeues a delivered item for redelivery after `delayMs`, together with the later outstanding
   * items of its ordering key. `back` lists the requeued items, and `over` the acked items of a
   * batch that this completes.
   */
  returned(
    item: Item,
    delayMs: number,
  ): { readonly back: readonly Item[]; readonly over: readonly Item[] };
  /** Whether a message may go out now. */
  hasReady(): boolean;
  /** Ends every wait now. @returns whether there was one */
  endWaits(): boolean;
  clear(): void;
};

export type QueueParts = {
  readonly time: Time;
  readonly isOrdered: boolean;
  /** Called when a delay ends. */
  readonly wake: () => void;
};

export function createQueue({ time, isOrdered, wake }: QueueParts): Queue {
  let ready = readyQueue<Item>(({ gone }) => gone);
  const keys = new Map<string, OrderedKey>();
  const readyKeys = new Set<string>();
  /** The function that ends each delay, keyed by the function that cancels its timer. */
  const timers = new Map<() => void, () => void>();

  const nameOf = ({ message }: Item) => (isOrdered ? message.orderingKey : '');
  const updateReadiness = (name: string, key: OrderedKey) => {
    if (key.isReady()) readyKeys.add(name);
    else readyKeys.delete(name);
    if (key.isEmpty()) keys.delete(name);
  };
  const later = (delayMs: number, run: () => void) => {
    const end = () => {
      timers.delete(cancel);
      run();
      wake();
    };
    const cancel = time.after(delayMs, end);
    timers.set(cancel, end);
  };
  const hold = (name: string, key: OrderedKey, delayMs: number) => {
    if (delayMs <= 0) return;
    key.wait();
    later(delayMs, () => {
      key.resume();
      // If the key ran empty during the delay, the map may now hold a new object for that name.
      if (keys.get(name) === key) updateReadiness(name, key);
    });
  };
  const append = (item: Item, delayMs: number) => {
    if (delayMs > 0) later(delayMs, () => ready.push(item));
    else ready.push(item);
  };

  return {
    push(item, delayMs = 0) {
      const name = nameOf(item);
      if (name === '') return append(item, delayMs);
      const key = keys.get(name) ?? orderedKey();
      keys.set(name, key);
      key.add(item);
      hold(name, key, delayMs);
      updateReadiness(name, key);
    },
    offer(keyBatch, admit) {
      for (const name of readyKeys) {
        const key = keys.get(name);
        const taken = key?.takeBatch(keyBatch, admit);
        if (key) updateReadiness(name, key);
        // If the key is still ready, the consumer is full. Otherwise its messages have expired.
        if (taken === 0 && readyKeys.has(name)) break;
      }
      for (let next = ready.peek(); next && admit(next); next = ready.peek()) ready.take();
    },
    acked(item) {
      const name = nameOf(item);
      const key = keys.get(name);
      if (!key) return [item];
      const over = key.endBatch();
      updateReadiness(name, key);
      return over;
    },
    dropped(item) {
      const name = nameOf(item);
      const key = keys.get(name);
      if (!key) {
        // `peek` frees removed items at the front. Without a consumer, expired messages would pile
        // up there.
        ready.peek();
        return [];
      }
      const over = key.dropped(item);
      updateReadiness(name, key);
      return over;
    },
    returned(item, delayMs) {
      const name = nameOf(item);
      const key = keys.get(name);
      if (!key) {
        append(item, delayMs);
        return { back: [item], over: [] };
      }
      const back = key.failed(item);
      const over = key.endBatch();
      hold(name, key, delayMs);
      updateReadiness(name, key);
      return { back, over };
    },
    hasReady() {
      for (const name of readyKeys) if (keys.get(name)?.isReady()) return true;
      return ready.peek() !== undefined;
    },
    endWaits() {
      const waits = [...timers];
      for (const [cancel, end] of waits) {
        cancel();
        end();
      }
      return waits.length > 0;
    },
    clear() {
      for (const cancel of timers.keys()) cancel();
      timers.clear();
      keys.clear();
      readyKeys.clear();
      ready = readyQueue<Item>(({ gone }) => gone);
    },
  };
}
