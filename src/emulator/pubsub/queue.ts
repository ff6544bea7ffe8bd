import { readyQueue } from '../core/ready-queue.ts';
import type { Time } from '../core/time.ts';
import type { Item } from './items.ts';
import { type OrderedKey, orderedKey } from './ordered-key.ts';

export type QueueParts = {
  readonly time: Time;
  readonly isOrdered: boolean;
  /** Called when the back-off or injected delay of a message ends. */
  readonly wake: () => void;
};

/**
 * A subscription's messages that await delivery: one FIFO queue for unordered messages, and one for
 * each ordering key.
 */
export function createQueue({ time, isOrdered, wake }: QueueParts) {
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
      // If the ordering key ran out of messages during the delay, a new object may have replaced
      // it.
      if (keys.get(name) === key) updateReadiness(name, key);
    });
  };
  const append = (item: Item, delayMs: number) => {
    if (delayMs > 0) later(delayMs, () => ready.push(item));
    else ready.push(item);
  };

  return {
    /** Appends a message to its queue. `delayMs` delays the message and its whole ordering key. */
    push(item: Item, delayMs = 0) {
      const name = nameOf(item);
      if (name === '') return append(item, delayMs);
      const key = keys.getOrInsertComputed(name, orderedKey);
      key.add(item);
      hold(name, key, delayMs);
      updateReadiness(name, key);
    },
    /**
     * Passes the deliverable messages in order to `admit`, one batch per ordering key, until
     * `admit` rejects a message.
     */
    offer(keyBatch: number, admit: (item: Item) => boolean): void {
      for (const name of readyKeys) {
        const key = keys.get(name);
        const taken = key?.takeBatch(keyBatch, admit);
        if (key) updateReadiness(name, key);
        // Nothing was taken. If the ordering key still has messages ready, the receiver is full, so
        // stop. Otherwise the key's messages have expired, so try the next key.
        if (taken === 0 && readyKeys.has(name)) break;
      }
      for (let next = ready.peek(); next && admit(next); next = ready.peek()) ready.take();
    },
    /**
     * Records an ack. Returns the acked messages that can now be deleted, because no redelivery of
     * an earlier message with their ordering key can bring them back.
     */
    acked(item: Item): readonly Item[] {
      const name = nameOf(item);
      const key = keys.get(name);
      if (!key) return [item];
      const over = key.endBatch();
      updateReadiness(name, key);
      return over;
    },
    /** Removes a message permanently. Returns the acked messages that can now be deleted. */
    dropped(item: Item): readonly Item[] {
      const name = nameOf(item);
      const key = keys.get(name);
      if (!key) {
        // `peek` frees removed messages at the front of the queue. While nothing pulls, expired
        // messages would otherwise pile up there.
        ready.peek();
        return [];
      }
      const over = key.dropped(item);
      updateReadiness(name, key);
      return over;
    },
    /**
     * Requeues a delivered message for redelivery after `delayMs`, together with the later
     * outstanding messages of its ordering key. `back` lists the requeued messages, and `over` the
     * earlier, acked messages of the same batch that can now be deleted.
     */
    returned(item: Item, delayMs: number): { back: readonly Item[]; over: readonly Item[] } {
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
    /** Whether a message may go out now. */
    hasReady(): boolean {
      for (const name of readyKeys) if (keys.get(name)?.isReady()) return true;
      return ready.peek() !== undefined;
    },
    /**
     * Ends all redelivery back-offs and injected delays now.
     * @returns whether there were any
     */
    endWaits(): boolean {
      const waits = [...timers];
      for (const [cancel, end] of waits) {
        cancel();
        end();
      }
      return waits.length > 0;
    },
    clear(): void {
      for (const cancel of timers.keys()) cancel();
      timers.clear();
      keys.clear();
      readyKeys.clear();
      ready = readyQueue<Item>(({ gone }) => gone);
    },
  };
}
