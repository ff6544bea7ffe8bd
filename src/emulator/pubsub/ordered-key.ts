import { readyQueue } from '../core/ready-queue.ts';
import type { Item } from './items.ts';

/**
 * The messages of one ordering key. At most one batch is outstanding. When a message is
 * redelivered, all later messages of its batch are redelivered too, even if they were acked
 * (`docs/internals/facts.md` A.6).
 */
export type OrderedKey = ReturnType<typeof orderedKey>;

export function orderedKey() {
  const unseen = readyQueue<Item>(({ gone }) => gone);
  /** Messages to redeliver, which go before the messages that were never delivered. */
  let returned: readonly Item[] = [];
  /** The outstanding batch, in order. Acked messages stay in it until the whole batch is acked. */
  let batch: Item[] = [];
  let waits = 0;

  const endBatch = (): readonly Item[] => {
    if (!batch.every(({ acked }) => acked)) return [];
    const over = batch;
    batch = [];
    return over;
  };
  const isEmpty = () =>
    batch.length === 0 && returned.every(({ gone }) => gone) && unseen.peek() === undefined;
  const isReady = () => waits === 0 && batch.length === 0 && !isEmpty();
  return {
    add: unseen.push,
    /**
     * Starts the key's next batch: passes its messages in order to `admit` until that rejects one,
     * and returns the batch size. Takes nothing while a batch is outstanding or the key is paused.
     */
    takeBatch(most: number, admit: (item: Item) => boolean): number {
      if (!isReady()) return 0;
      returned = returned.filter(({ gone }) => !gone);
      while (batch.length < most) {
        const again = returned[batch.length];
        const item = again ?? unseen.peek();
        if (!item || !admit(item)) break;
        if (!again) unseen.take();
        batch.push(item);
      }
      returned = returned.slice(batch.length);
      return batch.length;
    },
    /**
     * Call it after an ack. If the whole batch is acked, ends the batch and returns its messages.
     */
    endBatch,
    /**
     * Removes a message permanently, for example a dead letter. If the rest of its batch is already
     * acked, ends the batch and returns those messages.
     */
    dropped(item: Item): readonly Item[] {
      batch = batch.filter((one) => one !== item);
      return endBatch();
    },
    /** Requeues a message and all later messages of its batch, and returns them. */
    failed(item: Item): readonly Item[] {
      const index = batch.indexOf(item);
      if (index < 0) return [];
      const back = batch.splice(index);
      returned = [...back, ...returned];
      return back;
    },
    /** Pauses delivery for the key. Each `wait` needs its own `resume`. */
    wait: () => {
      waits += 1;
    },
    resume: () => {
      waits -= 1;
    },
    isReady,
    isEmpty,
  };
}
