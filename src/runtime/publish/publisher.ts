import { errorCodeOf, ToolkitError } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { fullTopicName, keyHashOf } from '../../shared/core/message.ts';
import { withTimeout } from '../../shared/core/time.ts';
import type { DelaysWithin, LookedUp } from '../../shared/delay/transactional.ts';
import { createBatchPublisher, sendInOrder } from '../../shared/outbox/batch-publisher.ts';
import { createCallOrder, type PublishRun } from '../../shared/outbox/call-order.ts';
import { inStreamOfTopic, type Unnumbered } from '../../shared/outbox/decide.ts';
import { createLimiter } from '../../shared/outbox/limiter.ts';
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

/** How long the toolkit's own transaction may take. */
const transactionMs = 15_000;
const transactionsAtOnce = 50;

/**
 * Routes each message: straight to its topic, through its stream's sequencer, through the delay
 * ledger, or into the user's transaction.
 * @param startRelay starts the relay, which publishes what a transaction or a failed publish leaves
 * in the outbox
 * @param delays called at the first delayed message
 * @param onWritten called after each write into a transaction of the user or of a handler
 */
export function createPublishing<Transaction>(
  context: RuntimeContext<Transaction>,
  startRelay: () => Promise<void>,
  delays: () => Promise<DelaysWithin<Transaction>>,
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
    await startRelay();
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
    delays,
    onWritten,
    orderingKeys,
    checkSchema,
  });
  const inOrder = createCallOrder();
  const inStartOrder = createStartOrder();
  const limited = createLimiter(clock, transactionsAtOnce, transactionMs);

  /**
   * Writes delayed messages in a transaction of the toolkit's own. After its commit they are
   * delivered even if this process dies.
   */
  const commitDelayed = async (
    group: readonly Prepared[],
    calledAtMs: number,
  ): Promise<Published[]> => {
    const { store } = await outbox();
    const later = await delays();
    const untilMs = clock.monotonicMs() + transactionMs;
    const work = store.transaction(async (transaction) => {
      // A frozen process retries too. By then another process may have published the message, and
      // moved or cancelled it.
      if (clock.monotonicMs() >= untilMs)
        throw new ToolkitError('STORE_UNAVAILABLE', 'the transaction took too long');
      return writer.writeOwn(transaction, group, (entries) =>
        refuseOvertaken(entries, clock.monotonicMs() - calledAtMs),
      );
    });
    const { published, written } = await withTimeout(clock, transactionMs, store.name, work);
    const haveTasks = await Promise.all(written.map((entry) => later.makeTask(entry)));
    if (haveTasks.includes(false)) leftCount += 1;
    return published;
  };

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
        const calls = group.map((one) => ({ ...one, ...Promise.withResolvers<Published>() }));
        const rest = calls.filter(({ unnumbered }) => !refusals.has(unnumbered));
        if (rest.length > 0)
          void sendInOrder(rest, (part) => limited(() => commitDelayed(part, calledAtMs)));
        return calls.map(({ unnumbered, promise }) =>
          refusals.has(unnumbered) ? Promise.reject(refusals.get(unnumbered)) : promise,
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
    /** How often a call has left outbox entries or missing tasks to a relay. */
    leftCount: () => leftCount,
    flush: async () => (await outbox.opened())?.sequencer.recorded(),
    async close() {
      await (await outbox.opened())?.sequencer.close();
      await (await context.origin.opened())?.settled();
    },
  };
}

/**
 * The caller of a publish that stalled before its transaction may have retried elsewhere, and then
 * moved or cancelled the message.
 */
function refuseOvertaken(entries: readonly LookedUp[], elapsedMs: number): void {
  if (
    elapsedMs >= transactionMs &&
    entries.some(({ nowMs, stored }) => stored && nowMs - stored.writtenAtMs < elapsedMs)
  )
    throw new ToolkitError(
      'STORE_UNAVAILABLE',
      'the publish took too long, and its delayed message was changed meanwhile',
    );
}
