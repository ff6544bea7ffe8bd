import { errorCodeOf } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { fullTopicName, keyHashOf } from '../../shared/core/message.ts';
import { createBatchPublisher } from '../../shared/outbox/batch-publisher.ts';
import { createCallOrder, type PublishRun } from '../../shared/outbox/call-order.ts';
import { inStreamOfTopic, type Unnumbered } from '../../shared/outbox/decide.ts';
import { FreedStreamError, OtherTopicError } from '../../shared/outbox/numbering.ts';
import {
  createRuntimeSequencer,
  type Sequenced,
  type SequencerParts,
} from '../../shared/outbox/sequencer.ts';
import { sharedPublisher } from '../../shared/outbox/shared-publisher.ts';
import type { RuntimeContext } from '../context/context.ts';
import { keyedByData } from '../context/decide-forwarding.ts';
import type { Outgoing, Published } from '../context/message.ts';
import { type Prepared, prepareMessage } from '../context/prepare.ts';
import { checkTopicName } from '../context/resources.ts';
import { createDelayedWrites, type DelayedParts } from './delayed.ts';
import {
  failInTransaction,
  failList,
  type PublishOutcome,
  prepareList,
  resultsOf,
} from './list-errors.ts';
import { createOrderingKeys } from './ordering-keys.ts';
import { keepRejectedOf } from './rejected.ts';
import { createSchemaCheck } from './schemas.ts';
import { createStartOrder } from './start-order.ts';
import { publishStepsOf, type Route } from './steps.ts';
import { createTransactionWriter } from './transaction-writer.ts';

/**
 * Routes each message: straight to its topic, through its stream's sequencer, through the delay
 * ledger, or into the user's transaction.
 * @param background `start` starts the relay, which publishes what a transaction or a failed publish leaves
 * in the outbox
 * @param delays called at the first delayed message
 * @param onWritten called after each write into a transaction of the user or of a handler
 */
export function createPublishing<Transaction>(
  context: RuntimeContext<Transaction>,
  background: DelayedParts<Transaction>['background'],
  delays: DelayedParts<Transaction>['delays'],
  onWritten: (transaction: Transaction) => void,
) {
  const { publisher, resources, system, log, tracing } = context;
  const { numbering, database, projectId } = context.config;
  // Only Firestore keeps a compact stream's messages in the counter. On either database,
  // `prepareMessage` marks the messages for the subscriber.
  const mode = database === 'firestore' ? numbering : 'outbox';
  const { clock } = system;
  const publishAtOnce = createBatchPublisher(publisher, clock);
  let leftCount = 0;
  const outbox = lazy(async () => {
    const store = await context.store();
    await background.start();
    const parts: SequencerParts<Transaction> = {
      streams: store.streams,
      publisher: sharedPublisher(publisher, clock),
      system,
      log,
      mode,
      onLeft(entries) {
        leftCount += 1;
        context.ownWrites.left(entries, mode === 'compact');
      },
    };
    const keepRejected = keepRejectedOf(context);
    return {
      store,
      sequencer: createRuntimeSequencer({ ...parts, keepRejected }, await context.origin()),
    };
  });
  const orderingKeys = createOrderingKeys(context);
  const checkSchema = createSchemaCheck(context);
  const writer = createTransactionWriter(context, {
    startRelay: outbox,
    delays: async () => (await delays()).transactional,
    onWritten,
    orderingKeys,
    checkSchema,
  });
  const inOrder = createCallOrder();
  const inStartOrder = createStartOrder();
  const delayed = createDelayedWrites(context, {
    background,
    delays,
    openOutbox: outbox,
    writeOwn: writer.writeOwn,
    onLeft: () => (leftCount += 1),
  });

  /**
   * A message without a stream blocks no other message, and the schema may change before it is due.
   * So it is accepted, with a warning.
   */
  const refusalsOfDelayed = async (group: readonly Prepared[]) => {
    const refusals = [...(await checkSchema(group.map(({ unnumbered }) => unnumbered)))];
    for (const [{ topic, key, stream }] of refusals)
      if (stream === '')
        log.warn(
          { topic, keyHash: keyHashOf(key) },
          'a delayed message does not fit the schema of its topic; unless that changes, it becomes a dead letter when it is due',
        );
    return new Map(refusals.filter(([{ stream }]) => stream !== ''));
  };

  /** Opens what a route needs. */
  const routes: Record<
    Route,
    (group: readonly Prepared[], calledAtMs: number) => Promise<PublishRun<Published>>
  > = {
    async atOnce(group) {
      await orderingKeys.publishEarlier(group);
      return () => group.map(({ unnumbered }) => publishAtOnce(unnumbered));
    },
    async numbered(group) {
      const { sequencer } = await outbox();
      await orderingKeys.publishEarlier(group);
      const enqueue = (unnumbered: Unnumbered): Promise<Sequenced> =>
        sequencer.enqueue(unnumbered).catch((error: unknown) => {
          const { movedFrom, ...given } = unnumbered;
          if (error instanceof FreedStreamError && movedFrom)
            return enqueue({ ...given, stream: movedFrom });
          if (!(error instanceof OtherTopicError)) throw error;
          return enqueue({ ...inStreamOfTopic(given), movedFrom: given.stream });
        });
      const publishOne = async ({ unnumbered, isForwarded }: Prepared): Promise<Published> => {
        const { epoch: _, ...published } = await enqueue(unnumbered).catch((error: unknown) => {
          if (!isForwarded || errorCodeOf(error) !== 'KEY_CONFLICT') throw error;
          return enqueue(keyedByData(unnumbered));
        });
        return { ...published, key: unnumbered.key };
      };
      return () => group.map(publishOne);
    },
    async later(group, calledAtMs) {
      const refusals = await refusalsOfDelayed(group);
      return () => {
        const rest = group.filter(({ unnumbered }) => !refusals.has(unnumbered));
        const results = delayed.write(rest, calledAtMs).values();
        return group.map(({ unnumbered }) =>
          refusals.has(unnumbered)
            ? Promise.reject(refusals.get(unnumbered))
            : (results.next().value as Promise<Published>),
        );
      };
    },
  };

  const publishOutside = async (
    topic: string,
    messages: readonly Prepared[],
  ): Promise<Published[]> => {
    const calledAtMs = clock.monotonicMs();
    const checked = resources.topic(topic, 'publish');
    const outcomes = new Map<Prepared, PublishOutcome | undefined>();
    // Before the first await: each step is queued behind the steps of earlier calls.
    const steps = publishStepsOf(messages).map(async ({ route, group, ...place }) => {
      const ready = checked.then(() => routes[route](group, calledAtMs));
      const settled = await inOrder(ready, place).catch((reason: unknown) =>
        group.map((): PublishOutcome => ({ status: 'rejected', reason })),
      );
      group.forEach((one, index) => void outcomes.set(one, settled[index]));
    });
    await Promise.all([checked.catch((error) => failList(error, messages)), ...steps]);
    return resultsOf(
      messages,
      messages.map((one) => outcomes.get(one)),
    );
  };

  /**
   * @param given a promise while the messages are being validated; the call keeps its place among
   * the others meanwhile
   */
  const publish = async (
    topic: string,
    given: readonly Outgoing[] | Promise<readonly Outgoing[]>,
    transaction: Transaction | undefined,
  ): Promise<Published[]> => {
    checkTopicName(topic);
    const prepare = (list: readonly Outgoing[]) =>
      prepareList(list, (one) => prepareMessage(context, topic, one, Boolean(transaction)));
    // Before the first await: the caller may reuse its buffers and objects as soon as the call
    // returns.
    // Protection: publish copies its messages before it returns.
    const messages = given instanceof Promise ? given.then(prepare) : prepare(given);
    if (transaction)
      return writer
        .publish(transaction, topic, messages)
        .catch((error) => failInTransaction(error, messages));
    return inStartOrder(fullTopicName(topic, projectId), messages, (group) =>
      tracing.sending(group, (traced) => publishOutside(topic, traced)),
    );
  };
  return {
    publish,
    send: writer.send,
    cancelWithin: writer.cancel,
    cancelOwing: delayed.cancelOwing,
    /** How often a call has left outbox entries or missing tasks to a relay. */
    leftCount: () => leftCount,
    flush: async () => (await outbox.opened())?.sequencer.recorded(),
    async close() {
      await (await outbox.opened())?.sequencer.close();
      await (await context.origin.opened())?.settled();
    },
  };
}
