import { dueTimestampOf } from '../../shared/core/due.ts';
import { errorCodeOf, failOwnCall, rethrowUnless } from '../../shared/core/errors.ts';
import { attribute, type SequenceRef } from '../../shared/core/message.ts';
import { resolvingRollback } from '../../shared/core/rolled-back.ts';
import { type CancelOutcome, keptSequenceOf } from '../../shared/delay/decide.ts';
import { refuseOtherTopic } from '../../shared/delay/decide-ids.ts';
import { ledgerKeyOf, readable } from '../../shared/delay/ledger.ts';
import {
  cancelWithin,
  type DelaysWithin,
  type LookedUp,
} from '../../shared/delay/transactional.ts';
import {
  type Entry,
  inStreamOfTopic,
  keptAttributesOf,
  keyedBy,
  numbered,
  type Unnumbered,
  unorderedEntry,
} from '../../shared/outbox/decide.ts';
import { collectedIdOf, collectedIn } from '../../shared/outbox/outbox.ts';
import { delayedIdOf } from '../../shared/outbox/store.ts';
import { allEnded, callsIn } from '../../shared/outbox/transaction-calls.ts';
import type { RuntimeContext } from '../context/context.ts';
import { keyedByData } from '../context/decide-forwarding.ts';
import type { Published } from '../context/message.ts';
import type { Prepared } from '../context/prepare.ts';
import type { OrderingKeys } from './ordering-keys.ts';
import type { SchemaCheck } from './schemas.ts';
import { withoutSequence } from './send.ts';

/** Sees the ledger entries that a transaction is about to replace, and may reject by throwing. */
type CheckEntries = (entries: readonly LookedUp[]) => void;

/**
 * The entry for a delayed message that keeps the sequence number of the message it replaces. Their
 * attributes may differ.
 */
const keptEntryOf = (
  unnumbered: Unnumbered,
  { epoch, sequence: seq }: SequenceRef,
  nowMs: number,
): Entry => ({
  ...unorderedEntry(unnumbered, nowMs),
  state: 'published',
  epoch,
  seq,
  message: null,
  attributes: keptAttributesOf(unnumbered) ?? {},
});

/** The result for a message whose transaction was rolled back before it got a sequence number. */
const rolledBackResultOf = ({ unnumbered: { key }, delay }: Prepared, nowMs: number): Published =>
  delay
    ? { key, id: delay.id, dueAt: new Date(dueTimestampOf(delay.when, nowMs, delay.name)) }
    : { key };

type WriterParts<Transaction> = {
  /** Starts the relay, which publishes the outbox entries after the commit. */
  readonly startRelay: () => Promise<unknown>;
  /** Called at the first delayed message. */
  readonly delays: () => Promise<DelaysWithin<Transaction>>;
  readonly onWritten: (transaction: Transaction) => void;
  readonly orderingKeys: OrderingKeys;
  readonly checkSchema: SchemaCheck;
};

/** Writes prepared messages and cancellations into a transaction. */
export function createTransactionWriter<Transaction>(
  context: RuntimeContext<Transaction>,
  parts: WriterParts<Transaction>,
) {
  const { startRelay, delays, orderingKeys, checkSchema } = parts;
  const { resources, system, tracing } = context;

  /** Writes sequence numbers, outbox entries and ledger entries, all in one transaction. */
  const publishWithin = async (
    transaction: Transaction,
    group: readonly Prepared[],
    checkOwn?: CheckEntries,
    sender = '',
  ) => {
    const [{ streams }, origin] = await Promise.all([context.store(), context.origin()]);
    const delayed = group.flatMap(({ delay }) => delay ?? []);
    const later = delayed.length > 0 ? await delays() : undefined;
    const collection = collectedIn(
      transaction,
      { streams, system, origin, log: context.log },
      sender,
    );
    const ids = delayed.map(({ id }) => id);
    const looked = (await later?.look(transaction, ids)) ?? [];
    const planned = group.map(({ unnumbered, delay }) => {
      const found = delay && looked[delayed.indexOf(delay)];
      if (!delay || !found) return { unnumbered };
      const { key, topic: target, message } = unnumbered;
      const dueAtMs = dueTimestampOf(delay.when, found.nowMs, delay.name);
      const request = { id: delay.id, dueAtMs, target, key, when: delay.when };
      // Before any write, because the caller may catch the error and commit.
      if (found.stored) refuseOtherTopic(readable(found.stored), request);
      // The message that it repeats may be in the stream of a further topic.
      const moved = unnumbered.stream === '' ? unnumbered : inStreamOfTopic(unnumbered);
      const { stream } = found.stored?.record.seqRef?.stream === moved.stream ? moved : unnumbered;
      // Protection: a delayed message that is published again keeps its sequence number.
      const kept = keptSequenceOf(found.stored, { ...request, stream, message }, found.nowMs);
      return {
        unnumbered: { ...unnumbered, delayKey: ledgerKeyOf(delay.id), ...(kept && { stream }) },
        found,
        request,
        kept,
      };
    });
    const inOutbox = planned.flatMap(({ unnumbered, request, kept }) =>
      !request || (unnumbered.stream !== '' && !kept) ? unnumbered : [],
    );
    const ordered = await orderingKeys.entriesOf(transaction, inOutbox);
    collection.addOrdered(ordered.values());
    const isAll = delayed.length === 0 && ordered.size === 0 && !checkOwn;
    await collection.add(
      inOutbox.filter((one) => !ordered.has(one)),
      isAll,
    );
    checkOwn?.(looked);
    const entries = await collection.write();
    context.ownWrites.found(transaction, collection.foundPending);
    const placed = planned.map(({ unnumbered: given, found, request, kept }) => {
      const unnumbered = collection.stored(given);
      const entry = unnumbered.stream === '' ? undefined : entries.get(collectedIdOf(unnumbered));
      const place = kept
        ? { epoch: kept.epoch, seq: kept.sequence, source: kept.source }
        : entry && { ...entry, source: entry.message?.attributes[attribute.source] };
      const published = { key: unnumbered.key, ...(place && { sequence: place.seq }) };
      if (!request) return { published };
      const message = place
        ? numbered(unnumbered, place, kept?.originMs ?? found.nowMs)
        : unnumbered.message;
      const keptEntry = kept && keptEntryOf(unnumbered, kept, found.nowMs);
      return { published, delay: { found, request: { ...request, message } }, keptEntry };
    });
    const written = (
      await later?.write(
        transaction,
        placed.flatMap(({ delay }) => delay ?? []),
      )
    )?.values();
    const writes: Promise<void>[] = [];
    const results = placed.map(({ published, delay, keptEntry }): Published => {
      const { record, isRepeat } = (delay && written?.next().value) ?? {};
      if (keptEntry && !isRepeat)
        writes.push(streams.setWithin(transaction, delayedIdOf(keptEntry), keptEntry));
      return record ? { ...published, id: record.id, dueAt: new Date(record.dueAtMs) } : published;
    });
    await allEnded(writes);
    return results;
  };

  /**
   * Queues the call at once if the store is open, so that the commit waits for it even if the
   * caller does not.
   */
  const inTurn = <T>(transaction: Transaction, call: () => Promise<T>): Promise<T> => {
    const store = context.store.current();
    return store
      ? callsIn(store.streams, transaction).run(call)
      : context.store().then(() => inTurn(transaction, call));
  };

  const write = async (
    transaction: Transaction,
    topic: string,
    group: readonly Prepared[],
    sender?: string,
  ): Promise<Published[]> => {
    await resources.topic(topic, 'publish');
    const [refusal] = (await checkSchema(group.map(({ unnumbered }) => unnumbered))).values();
    if (refusal) throw refusal;
    await startRelay();
    // A delayed message without a stream does not pass through the outbox.
    if (group.some(({ unnumbered, delay }) => unnumbered.stream !== '' || !delay))
      await context.storeSetup.requireRelay();
    for (;;) {
      try {
        const published = await publishWithin(transaction, group, undefined, sender);
        parts.onWritten(transaction);
        return published;
      } catch (error) {
        // A call through another object for this transaction took the sequence numbers. Each such
        // call wins once, so the loop ends.
        rethrowUnless(error, 'STREAM_CONTENDED');
      }
    }
  };

  /**
   * A forwarded message may reuse a key with other data, like any message that is published without
   * a stream.
   */
  const writeForwarding: typeof write = (transaction, topic, group, sender) =>
    write(transaction, topic, group, sender).catch(async (error: unknown) => {
      if (errorCodeOf(error) !== 'KEY_CONFLICT' || !group.some(({ isForwarded }) => isForwarded))
        throw error;
      const rekeyed = group.map((one) =>
        one.isForwarded ? { ...one, unnumbered: keyedByData(one.unnumbered) } : one,
      );
      const published = await write(transaction, topic, rekeyed, sender);
      return group.map(({ unnumbered: { key } }, index) => ({ ...published[index], key }));
    });

  const isErasedResend = async (transaction: Transaction, { delay, unnumbered }: Prepared) => {
    if (!delay || !(attribute.replayed in unnumbered.message.attributes)) return false;
    const [found] = await (await delays()).look(transaction, [delay.id]);
    const { state, erasedKey } = found?.stored?.record ?? {};
    return state === 'cancelled' && erasedKey === unnumbered.key;
  };

  const writeSent = async (
    transaction: Transaction,
    sender: string,
    one: Prepared,
  ): Promise<Published> => {
    const { topic, stream, key } = one.unnumbered;
    if (await isErasedResend(transaction, one)) return { key };
    const isDerived = one.unnumbered.sender !== undefined;
    const writeInstead = (other: Prepared) => write(transaction, topic, [other], sender);
    const writing = (isDerived ? write : writeForwarding)(transaction, topic, [one], sender);
    const [published = { key }] = await writing.catch(async (error: unknown) => {
      // Once a dedup record has expired, the handler may derive the same key for other data.
      if (errorCodeOf(error) === 'KEY_CONFLICT' && isDerived)
        return writeInstead({ ...one, unnumbered: keyedBy(sender, one.unnumbered) });
      if (stream === '' || errorCodeOf(error) !== 'MALFORMED_MESSAGE') throw error;
      const { state } = await (await context.store()).streams.lookWithin(transaction, stream, []);
      if (!('counter' in state && state.counter.isPlain)) throw error;
      return (await writeInstead(withoutSequence(one))).map(({ sequence: _, ...rest }) => rest);
    });
    return published;
  };

  return {
    /** For the toolkit's own transaction. */
    writeOwn: publishWithin,
    /** For a transaction of the user or of a handler. */
    publish(
      transaction: Transaction,
      topic: string,
      group: readonly Prepared[] | Promise<readonly Prepared[]>,
    ): Promise<Published[]> {
      const preparing = Promise.resolve(group);
      preparing.catch(() => undefined);
      const writing = inTurn(transaction, async () =>
        tracing.sending(await preparing, (traced) => writeForwarding(transaction, topic, traced)),
      );
      return resolvingRollback(writing, async () =>
        (await preparing).map((one) => rolledBackResultOf(one, system.clock.nowMs())),
      );
    },
    cancel: (transaction: Transaction, id: string) =>
      inTurn(transaction, async () => {
        await startRelay();
        const outcome = await cancelWithin(await context.store(), system, transaction, id);
        parts.onWritten(transaction);
        // Without a generation there is no other outcome.
        return outcome as CancelOutcome;
      }),
    /** For a handler's `send`. */
    send(transaction: Transaction, sender: string, prepare: () => Prepared): Promise<Published> {
      // The executor runs at once, so the message is copied before the call returns.
      const preparing = new Promise<Prepared>((resolve) => resolve(prepare()));
      preparing.catch(() => undefined);
      const writeAll = (group: readonly Prepared[]) =>
        Promise.all(group.map((one) => writeSent(transaction, sender, one)));
      const traced = async (one: Prepared) =>
        (await tracing.sending([one], writeAll))[0] as Published;
      return resolvingRollback(
        inTurn(transaction, () => preparing.then(traced).catch(failOwnCall)),
        async () => rolledBackResultOf(await preparing, system.clock.nowMs()),
      );
    },
  };
}
