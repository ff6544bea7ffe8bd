import { coordinationIds } from '../../shared/core/coordination.ts';
import { ack, choosingBy, type VerdictHandler } from '../../shared/core/delivery.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import {
  attribute,
  isTombstone,
  logIdsOf,
  type Message,
  validSequenceRefOf,
} from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { validWorkOf } from '../../shared/dedup/identity.ts';
import { deadLetterIdOf } from '../../shared/failures/dead-letters/decide.ts';
import {
  bareTombstoneOf,
  erasureMarkIdsOf,
  isRemovedBy,
  markedTimeOf,
  publishClockMarginMs,
  resendMarkIdOf,
} from '../../shared/failures/removed/decide.ts';
import { readMark } from '../../shared/failures/removed/marks.ts';
import { allSubscriptions } from '../../shared/fifo/directives/decide.ts';
import type { LocalDeliveries } from '../../shared/fifo/parking/local-deliveries.ts';
import type { RuntimeContext } from '../context/context.ts';
import { needsDirectives } from './current-directives.ts';
import type { ResolvedConsumer } from './layers.ts';
import { refreshDirectives } from './replays.ts';

const asTombstone = (message: Message): Message => ({
  ...message,
  ...bareTombstoneOf(message.attributes),
});

/** Drops the redeliveries of messages that an operator has erased or discarded (protocol 12.6). */
export function createRemovalFilter(
  context: Pick<RuntimeContext, 'system' | 'log' | 'directives' | 'config'>,
  resolved: ResolvedConsumer,
) {
  const { system, log, directives } = context;
  const { name: consumer, keys = {}, fifo, lease } = resolved;
  const { storeTimeoutMs } = resolved.dedup;
  /** Later messages cost no read. */
  const isAnnounced = (name: string, message: Message) =>
    markedTimeOf(message) <= (directives.of(name).removedUntilMs ?? -1);
  const mayBeRemoved = (message: Message): boolean =>
    isAnnounced(allSubscriptions, message) || isAnnounced(shortName(message.subscription), message);

  /** @throws STORE_UNAVAILABLE, RECORD_UNREADABLE */
  const markOf = async (message: Message) => {
    const store = mayBeRemoved(message) && !isTombstone(message) && (await directives.collection());
    if (!store) return undefined;
    const matching = async (id: string, limitMs?: number) => {
      const mark = (await readMark({ store, system, storeTimeoutMs }, id))?.record;
      return mark && isRemovedBy(mark, message, limitMs) ? mark : undefined;
    };
    const subscription = shortName(message.subscription);
    const erasures = isAnnounced(allSubscriptions, message)
      ? erasureMarkIdsOf(message, validWorkOf(message, keys)?.key)
      : [];
    // The clocks that `erase` has read may have been ahead.
    const limitMs = system.clock.nowMs() - publishClockMarginMs;
    const marks = await Promise.all([
      isAnnounced(subscription, message)
        ? matching(
            coordinationIds.removalMark(
              'letter',
              deadLetterIdOf({ consumer, subscription }, message),
            ),
          )
        : undefined,
      isAnnounced(subscription, message) && attribute.replayed in message.attributes
        ? matching(resendMarkIdOf(subscription, message))
        : undefined,
      ...erasures.map((id) => matching(id, limitMs)),
    ]);
    const mark = marks.find((one) => one !== undefined);
    if (mark)
      log.info({ subscription, ...logIdsOf(message) }, 'erased or discarded message dropped');
    return mark;
  };

  /**
   * Checks a message that is, or was, a dead letter. This worker may not know yet of a command that
   * has just ended.
   * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
   */
  const isRemoved = async (message: Message): Promise<boolean> => {
    await (needsDirectives(context, resolved, message)
      ? refreshDirectives(directives)
      : directives.read());
    return (await markOf(message)) !== undefined;
  };

  /** What is kept of a message that must wait: only its tombstone if it is removed. */
  const storable = async (message: Message): Promise<Message> => {
    const mark = validSequenceRefOf(message) && (await markOf(message));
    return mark && !mark.sharesNumber ? asTombstone(message) : message;
  };

  return {
    isRemoved,
    storable,
    /** @returns a listener for the directives, which applies each erasure to waiting deliveries */
    following(replaceMessages: LocalDeliveries['replaceMessages']): () => void {
      let knownMs = directives.of(allSubscriptions).removedUntilMs;
      return () => {
        const { removedUntilMs } = directives.of(allSubscriptions);
        if (removedUntilMs === knownMs) return;
        knownMs = removedUntilMs;
        replaceMessages(storable).catch(
          logFailure(log, 'warn', 'waiting messages not checked for an erasure; run erase again'),
        );
      };
    },
    /** @returns a handler that throws STORE_UNAVAILABLE and RECORD_UNREADABLE */
    before(layers: VerdictHandler): VerdictHandler {
      const checked: VerdictHandler = async (message, context) => {
        const mark = await markOf(message);
        if (!mark) return layers(message, context);
        // This or a downstream stream would wait for the sequence number.
        const isAwaited = (fifo || lease?.tombstones) && validSequenceRefOf(message);
        return isAwaited && !mark.sharesNumber
          ? layers(asTombstone(message), context)
          : ack('superseded');
      };
      return choosingBy(mayBeRemoved, checked, layers);
    },
  };
}
