import { smallBytes } from '../../core/byte-limiter.ts';
import type { Message } from '../../core/message.ts';
import type { BodyHold, BodyMemory, MessageNeeds } from '../../execution/body-memory.ts';
import { cursorKeyOf } from '../cursor.ts';
import { readParked } from '../cursor-access.ts';
import type { FifoLayer } from '../options.ts';
import { type FifoStore, maxParkedBytes, type StreamPosition } from '../store.ts';
import type { AheadLimit } from './local-deliveries.ts';

// How a consumer reads parked messages within its `BodyMemory`. A large message is never
// prefetched: it has a run of its own, which starts once the message has a hold. Without a
// `BodyMemory`, no message counts as large.

type Reader = Pick<FifoLayer, 'store' | 'memory'>;

/** With `needs`, the message must not be kept without that room, and may be left out. */
export type Head = Awaited<ReturnType<FifoStore['look']>> & { readonly needs?: MessageNeeds };

export const isLarge = ({ memory }: Pick<Reader, 'memory'>, { data }: Message): boolean =>
  memory !== undefined && data.length > smallBytes;

/** The next of a few limits, because a store may prepare a statement for each. */
const roundedUp = (bytes: number): number =>
  smallBytes * 2 ** Math.ceil(Math.log2(bytes / smallBytes));

/** Like `readParked`, for a message that may run next. It never waits for memory. */
export function readHead(layer: Reader, position: StreamPosition, hold?: BodyHold): Promise<Head> {
  if (!layer.memory) return readParked(layer, position);
  const allowedBytes = hold?.allowedBytes() ?? smallBytes;
  const key = cursorKeyOf(position.consumer, position.stream);
  const reading: ReturnType<NonNullable<FifoStore['lookUpTo']>> =
    layer.store.lookUpTo?.(key, position, roundedUp(allowedBytes)) ?? readParked(layer, position);
  return reading.then(({ unreadBytes, ...found }) => {
    const bodyBytes = unreadBytes ?? found.parked?.data.length ?? 0;
    const isRetry = (found.cursor?.record.attempts ?? 0) > 0;
    return bodyBytes > allowedBytes ? { ...found, needs: { bodyBytes, isRetry } } : found;
  });
}

export const aheadLimitOf = (store: FifoStore, memory: BodyMemory): AheadLimit => ({
  totalBytes: memory.aheadBytes,
  messageBytes: store.aheadUpTo ? smallBytes : maxParkedBytes,
});

/** Like `ahead`, up to the first large message. It never waits for memory. */
export function readSmallAhead(
  layer: Reader,
  ...[position, limit, isFrequent]: Parameters<FifoStore['ahead']>
): Promise<readonly Message[]> {
  const { store, memory } = layer;
  if (!memory) return store.ahead(position, limit, isFrequent);
  if (store.aheadUpTo)
    return store.aheadUpTo(position, limit, smallBytes).then(({ messages }) => messages);
  return store.ahead(position, limit, isFrequent).then((messages) => {
    const firstLarge = messages.findIndex((message) => isLarge(layer, message));
    return firstLarge === -1 ? messages : messages.slice(0, firstLarge);
  });
}

/**
 * The store for all other reads, which only inspect or move a message. Those that exceed the size
 * of a Firestore document take turns.
 */
export function withBriefReads(store: FifoStore, memory: BodyMemory | undefined): FifoStore {
  const { lookUpTo, aheadUpTo } = store;
  if (!memory || !lookUpTo || !aheadUpTo) return store;
  const reads: Pick<FifoStore, 'look' | 'ahead'> = {
    async look(cursorKey, position) {
      const { unreadBytes, ...found } = await lookUpTo(cursorKey, position, maxParkedBytes);
      if (unreadBytes === undefined) return found;
      return memory.briefly(unreadBytes, () => store.look(cursorKey, position));
    },
    async ahead(position, limit) {
      const { messages, unreadBytes } = await aheadUpTo(position, limit, maxParkedBytes);
      if (unreadBytes === undefined || messages.length > 0) return messages;
      return memory.briefly(unreadBytes, () => store.ahead(position, 1));
    },
  };
  // The store is a proxy, whose members a spread omits.
  return Object.assign(Object.create(store), reads);
}

const pageWithinMemory = 8;

/** Up to `limit` messages to inspect. A short page does not mean that the next one is absent. */
export async function readPage(
  layer: Reader,
  position: StreamPosition,
  limit: number,
): Promise<readonly Message[]> {
  const { store, memory } = layer;
  if (!memory) return store.ahead(position, limit);
  const size = Math.min(limit, pageWithinMemory);
  const page = await memory.briefly(size * maxParkedBytes, () =>
    store.aheadUpTo
      ? store.aheadUpTo(position, size, maxParkedBytes).then(({ messages }) => messages)
      : store.ahead(position, size),
  );
  return page.length === 0 && store.aheadUpTo ? store.ahead(position, 1) : page;
}
