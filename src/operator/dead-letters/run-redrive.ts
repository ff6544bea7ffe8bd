import type { RuntimeContext } from '../../runtime/context/context.ts';
import { letterStorePartsOf } from '../../runtime/context/dead-letters.ts';
import { textOf } from '../../shared/core/errors.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { documentId, hash, type KeyOf } from '../../shared/core/message.ts';
import { consumerScope } from '../../shared/dedup/run.ts';
import { type DeadLetterInfo, keyOfDeadLetter } from '../../shared/failures/redrive/parse.ts';
import { createDiscardMarks } from '../dead-letters/discarded.ts';
import { withStoredLetters } from '../dead-letters/redriven.ts';
import { createDiversionCheck } from '../redrive/diverted-messages.ts';
import { createPublicationSearch } from '../redrive/lost-message-ids.ts';
import {
  type AcceptParts,
  type FindRuns,
  type RedriveCounts,
  type RedriveParts,
  redrive,
} from '../redrive/redrive.ts';
import type { RedriveSelection } from '../redrive/scan.ts';
import { createSendNext, type SendNext } from '../redrive/send-next.ts';
import {
  isTopicOfFunction,
  subscriptionOfDeadLetterTopic,
} from '../subscriptions/decide-function.ts';
import { createRunSearch } from './find-runs.ts';
import { createRetryPlanner } from './redrive-retries.ts';

export type RedriveRequest = RedriveSelection &
  Pick<RedriveParts, 'as' | 'topic' | 'dryRun' | 'namesUnhandled' | 'report'> & {
    /**
     * The consumer whose records are reset if a dead letter does not identify its record; empty for
     * none.
     */
    readonly consumer: string;
    /** How that consumer finds a message's key. */
    readonly keyOf: KeyOf | undefined;
    /** The full name of the subscription's topic. Its stored dead letters are resolved too. */
    readonly deadLetterTopic?: string | undefined;
    /** Leaves out the stored dead letters that have no copy on the subscription. */
    readonly isOnlyPulled?: boolean | undefined;
  };

/**
 * Runs dead letters again, or drops them. A message is published again only to a named topic, or if
 * no worker can run a stored retry.
 */
export async function runRedrive(
  context: RuntimeContext,
  given: RedriveRequest,
): Promise<RedriveCounts> {
  const { consumer, keyOf, deadLetterTopic, isOnlyPulled, ...request } = given;
  const topic = isOnlyPulled ? undefined : deadLetterTopic;
  const parts = await redrivePartsOf(context, consumer, keyOf);
  const { objectionTo, notePulled, remainingSteps } = createDiversionCheck(context, {
    sourceTopic: topic,
    topicOf: (subscription) => request.deadLetters.topicOf(subscription),
    keyOf: (info, name) => keyUnderRule(info, name === consumer ? keyOf : undefined),
    hasDatabase: context.storesDeadLetters,
  });
  const hasStore = await context.storesDeadLetters().catch(() => false);
  const mayRetry = hasStore && request.as === 'accept-new' && request.topic === undefined;
  // A function's alert watches the copy, and the function acks it once the retry has succeeded.
  const keepsCopy =
    mayRetry &&
    subscriptionOfDeadLetterTopic(deadLetterTopic ?? '') !== undefined &&
    isTopicOfFunction(deadLetterTopic ?? '', await context.registry());
  const withStore = async () => {
    const letters = await letterStorePartsOf(context);
    const deadLetters = withStoredLetters(letters, request.deadLetters, {
      topic,
      isLooking: request.dryRun,
      acksRetried: mayRetry && !keepsCopy,
      markDiscarded:
        request.as === 'keep-old'
          ? createDiscardMarks(
              { ...letters, records: parts.store },
              (await context.store()).relayLeases,
            )
          : undefined,
    });
    return { deadLetters, stored: deadLetters.stored };
  };
  const { deadLetters, stored } = hasStore ? await withStore() : { ...request, stored: undefined };
  const pull: typeof deadLetters.pull = async (maxMessages) => {
    const pulled = await deadLetters.pull(maxMessages);
    for (const { message } of pulled) notePulled(message);
    return pulled;
  };
  const planRetry =
    stored && mayRetry
      ? await createRetryPlanner(context, {
          stored,
          findRuns: parts.findRuns,
          topic: deadLetterTopic ?? '',
          keepsCopy,
          dryRun: request.dryRun,
        })
      : undefined;
  const counts = await redrive({
    ...request,
    ...parts,
    deadLetters: { ...deadLetters, pull },
    stored,
    objectionTo,
    planRetry,
  });
  for (const step of remainingSteps()) context.log.warn({}, step);
  return counts;
}

export async function redrivePartsOf(
  context: RuntimeContext,
  consumer: string,
  keyOf: KeyOf | undefined,
): Promise<Omit<AcceptParts, 'deadLetters' | 'as' | 'dryRun'> & { findRuns: FindRuns }> {
  const { publisher, system, log } = context;
  // Tried once, for the first dead letter that needs the database: with the keys in Redis there may
  // be none.
  const database = memoized(() => context.store());
  let sendNext: SendNext | undefined;
  return {
    publisher,
    system,
    projectId: context.config.projectId,
    findPublication: createPublicationSearch(context),
    store: await context.recordsOf(),
    recordOf: consumer === '' ? undefined : recordIdsOf(consumer, keyOf),
    findRuns: createRunSearch(context, (info, name) =>
      keyUnderRule(info, name === consumer ? keyOf : undefined),
    ),
    openPayloads: async () => (await database()).payloads,
    async sendNext(next) {
      const store = await database().catch(textOf);
      if (typeof store === 'string')
        return { kind: 'refused', why: `its stream is not known: ${store}` };
      sendNext ??= createSendNext({ streams: store.streams, publisher, system, log });
      const send = sendNext;
      return await context.projectGuard.actOn(next.topic, () => send(next));
    },
  };
}

const keyUnderRule = (
  { deadLetter, source, originId, key }: DeadLetterInfo,
  keyOf: KeyOf | undefined,
): string => (keyOf ? keyOfDeadLetter(deadLetter, source, originId, keyOf) : key);

function recordIdsOf(consumer: string, keyOf: KeyOf | undefined): RedriveParts['recordOf'] {
  const scope = consumerScope(consumer);
  return (info) => {
    const key = keyUnderRule(info, keyOf);
    return key === '' ? undefined : documentId(scope, hash(key));
  };
}
