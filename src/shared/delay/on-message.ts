import {
  ack,
  deadLetter,
  neverThrowing,
  type Verdict,
  type VerdictHandler,
} from '../core/delivery.ts';
import { invalid, malformed, ToolkitError } from '../core/errors.ts';
import { forwarded, sourcedSequenceOf } from '../core/forwarded-messages.ts';
import { checkedParts } from '../core/guards.ts';
import {
  attribute,
  dedupKeyOf,
  fullTopicName,
  type Message,
  type OutgoingMessage,
  senderOf,
} from '../core/message.ts';
import { refuseUnpublishable } from '../core/message-limits.ts';
import { respellingIn, warnOfMisspelledAttributes } from '../core/misspelled-attributes.ts';
import { delayConsumer } from '../core/names.ts';
import type { PayloadStore, RecordStore, Scheduler } from '../core/ports.ts';
import { pause } from '../core/time.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import { createIdempotent } from '../dedup/idempotent.ts';
import { withAttributes } from '../outbox/decide.ts';
import {
  allowedTarget,
  contentOf,
  countIn,
  delayCountOf,
  messageToRelease,
  refuseOrderingKey,
  type Targets,
  targetOf,
  warnOfTimeAsDelay,
  withoutInstructions,
} from './attributes.ts';
import { cancelByMessage, cancelIfRepeated } from './cancel-message.ts';
import { finalVerdictOf, publishDelayTombstone } from './dead-letters.ts';
import { hasSeen, instructionKey, numberOf, planDelay } from './decide.ts';
import { checkCancellation } from './decide-cancel-message.ts';
import {
  createScheduledTask,
  createUnnamedTask,
  type DelayRequest,
  type DelayServices,
  type EntryParts,
  publishPendingTombstones,
  resolveDelayParts,
  scheduleEntry,
} from './entries.ts';
import { type DelayLedger, tombstonesOf } from './ledger.ts';
import { encodeMessage, taskId, taskQueueOf } from './tasks.ts';

export type DelayParts = Targets &
  Pick<DelayServices, 'publisher' | 'queues' | 'system' | 'log' | 'options'> & {
    readonly scheduler: Pick<Scheduler, 'schedule' | 'remove'>;
    /** Stores every delayed message. Required, unless `handlerless` is set. */
    readonly ledger?: DelayLedger;
    /** Has no effect: every message gets a ledger entry. */
    readonly ledgerAll?: true;
    /** Stores messages that are too large for a task. Without it, they become dead letters. */
    readonly payloads?: PayloadStore;
    /**
     * Deduplicates messages that are due too soon for a task. Without this store they get a task; with
     * `handlerless`, each redelivery publishes them again.
     */
    readonly store?: RecordStore<DedupRecord>;
    /**
     * Makes tasks publish directly to Pub/Sub, without a release service. Limited to one hop, no
     * delay ids, and messages that fit in a task.
     */
    readonly handlerless?: boolean;
    /**
     * Looks up the full name of a subscription's topic. A due message is not forwarded to the topic
     * that it came from.
     */
    readonly topicOf?: (subscription: string) => Promise<string | undefined>;
  };

/**
 * Pub/Sub keeps a message for 31 days at most (`docs/internals/facts.md` A.5), and may deliver it
 * again for as long.
 */
const ttlSeconds = 32 * 86_400;

/** The longest that one task may wait (`docs/internals/facts.md` C.4). */
const furthestTaskMs = 720 * 3_600_000;

/**
 * Creates the delay handler. A message with a due time becomes one task, however often it is
 * delivered. A message without a due time is forwarded immediately, unless `defaultMs` is set. A
 * message with `ptk-cancel` cancels the delayed message of that id, and is not forwarded. A
 * message with an ordering key and no stream becomes a dead letter.
 * @example
 * const handle = createDelay({ ledger, publisher, finalTopic: 'reminders', scheduler, queues: [queue], system, log });
 * const pull = startPull({ subscription, handle, deadLetters, system, log });
 */
export function createDelay(parts: DelayParts): VerdictHandler {
  parts = checkedParts('createDelay', parts, {
    scheduler: 'scheduler',
    publisher: 'publisher',
    ...(!parts?.handlerless && { ledger: 'ledger' }),
  });
  if (!parts.handlerless && Object(parts).ledgerAll === false)
    throw invalid(
      'createDelay: remove ledgerAll: false, because a message without a ledger entry is lost with its task',
    );
  const resolved = resolveDelayParts(parts);
  const { publisher, scheduler, queues, ledger, system, log } = resolved;
  const { defaultMs, holdMs, leaseMs, storeTimeoutMs } = resolved;
  const { clock } = system;
  const entryParts = parts.handlerless || !ledger ? undefined : { ...resolved, ledger };
  const once =
    parts.store &&
    createIdempotent({
      consumer: delayConsumer,
      store: parts.store,
      system,
      log,
      options: { leaseMs, storeTimeoutMs, ttlSeconds },
    });

  const deliver = async (message: Message): Promise<Verdict> => {
    const respelling = respellingIn(message.attributes);
    if (respelling) throw malformed(respelling);
    warnOfMisspelledAttributes(log, message);
    warnOfTimeAsDelay(log, message);
    const key = dedupKeyOf(message);
    const cancelledId = message.attributes[attribute.cancel];
    if (cancelledId !== undefined) return cancel(message, key, cancelledId);
    const target = targetOf(message, parts);
    const delayId = message.attributes[attribute.delayId];
    if (delayId !== undefined && !entryParts)
      throw malformed(`${attribute.delayId} is set, but a handler-less task cannot be changed`);
    // Without a store, only the ledger records whether a message was published.
    const rules = {
      defaultMs: await defaultFor(message, target),
      holdMs: entryParts && !once ? 0 : holdMs,
      isLedgered: delayId !== undefined,
    };
    const publishTimeMs = firstPublishedMs(message);
    const plan = planDelay({ ...message, publishTimeMs }, clock.nowMs(), rules);
    const outgoing = withoutInstructions(forwarded(message, key));
    if (plan.kind === 'now' && (await isThere(message, target))) return ack('processed');
    refuseOrderingKey(message);
    if (plan.kind === 'now') return publishNow(message, outgoing, target);
    const delayCount = delayCountOf(message);
    const released = messageToRelease(outgoing);
    refuseUnpublishable(released);
    if (plan.kind === 'hold') {
      const due = pause(clock, plan.forMs);
      const send = async () => {
        await due;
        await publisher.publish(target, [released]);
      };
      // An emulator reuses message ids after a restart, so the key includes the publish time.
      await (once
        ? once(`${message.subscription}/${message.messageId}@${message.publishTimeMs}`, send)
        : send());
      return ack('processed');
    }
    const { dueAtMs } = plan;
    // One message may go to several targets, and several senders may derive one key.
    const sender = senderOf(message, key);
    const instruction = `${plan.instruction}${target === parts.finalTopic ? '' : ` to ${target}`}${sender ? ` from ${sender}` : ''}`;
    const id =
      delayId ?? taskId({ source: message.subscription, key, instruction, delayCount, hop: 1 });
    if (!entryParts) return schedulePublish(message, id, dueAtMs, target, released);
    const instr = {
      publishTimeMs: publishTimeMs ?? clock.nowMs(),
      messageId: message.messageId,
      key: instructionKey(key, instruction, delayCount),
      content: contentOf(outgoing),
    };
    const request = { id, dueAtMs, target, key, recurrence: null, message: outgoing, instr };
    const armTask = delayId === undefined ? createUnnamedTask : createScheduledTask;
    return scheduleById(entryParts, message, request, armTask);
  };

  const cancel = (message: Message, key: string, id: string): Promise<Verdict> => {
    checkCancellation(message);
    if (!entryParts)
      throw malformed(`${attribute.cancel} is set, but a handler-less task cannot be changed`);
    const sender = senderOf(message, key);
    const instr = {
      publishTimeMs: firstPublishedMs(message) ?? clock.nowMs(),
      messageId: message.messageId,
      key: instructionKey(key, sender ? `cancel from ${sender}` : 'cancel', '0'),
    };
    return cancelByMessage(entryParts, { id, instr, opId: system.randomId() });
  };

  // The topic is looked up instead of configured, because a manually maintained list would go
  // stale.
  const isThere = async ({ subscription }: Message, target: string): Promise<boolean> =>
    (await parts.topicOf?.(subscription)) === fullTopic(target, subscription);

  /** The default delay; 0 for a message that was already released here or is looping. */
  const defaultFor = async (message: Message, target: string): Promise<number> => {
    if (defaultMs === 0) return 0;
    const count = Number(delayCountOf(message));
    return count === 0 || (count < maxPasses && !(await isThere(message, target))) ? defaultMs : 0;
  };

  /** Forwards a message, unless it is looping. */
  const publishNow = async (
    message: Message,
    outgoing: OutgoingMessage,
    target: string,
  ): Promise<Verdict> => {
    const pass = passOf(message);
    // A tombstone would loop too, so none is published.
    if (pass === undefined)
      return deadLetter(
        'loop',
        `the message passed delay functions too often; it comes round from ${target}`,
      );
    const passes = pass > 1 ? { [attribute.delayPasses]: String(pass) } : {};
    await publisher.publish(target, [withAttributes(outgoing, passes)]);
    return ack('processed');
  };

  /** Creates a task that publishes directly to Pub/Sub, in one hop. */
  const schedulePublish = async (
    message: Message,
    id: string,
    dueAtMs: number,
    target: string,
    outgoing: OutgoingMessage,
  ) => {
    const waitMs = dueAtMs - (message.publishTimeMs ?? clock.nowMs());
    if (waitMs > furthestTaskMs)
      throw new ToolkitError(
        'REFUSED',
        `the message is due ${waitMs} ms after it was published; a handlerless task can wait at most ${furthestTaskMs} ms`,
      );
    const publishTo = fullTopic(target, message.subscription);
    await scheduler.schedule({
      queue: taskQueueOf(id, queues),
      id,
      scheduledForMs: dueAtMs,
      body: Buffer.from(JSON.stringify({ messages: [encodeMessage(outgoing)] })),
      publishTo,
    });
    return ack('scheduled');
  };

  /**
   * A message that can never be delayed becomes a dead letter, and its stream gets a tombstone
   * (protocol 0.12).
   */
  const delivered = async (message: Message): Promise<Verdict> => {
    try {
      return await deliver(message);
    } catch (error) {
      const verdict = finalVerdictOf(error);
      // A target that is not allowed has no stream, and so gets no tombstone.
      await publishDelayTombstone(parts, allowedTarget(message, parts), message, verdict.reason);
      return verdict;
    }
  };

  /**
   * Duplicates that arrive while a message is being handled share its verdict, and make no calls.
   */
  const running = new Map<string, Promise<Verdict>>();
  return neverThrowing(log, (message) => {
    const id = `${message.subscription} ${message.messageId}`;
    return running.getOrInsertComputed(id, () =>
      delivered(message).finally(() => running.delete(id)),
    );
  });
}

/**
 * Schedules a message under an id (protocol 5.3): first the entry, then its task. For the same id,
 * the message published last wins.
 */
async function scheduleById(
  parts: EntryParts,
  message: Message,
  request: DelayRequest,
  armTask: typeof createScheduledTask,
) {
  const scheduled = await scheduleEntry(parts, request, parts.system.clock.nowMs());
  const { kind, record } = scheduled;
  const hasId = attribute.delayId in message.attributes;
  const isCancelled = hasId && (await cancelIfRepeated(parts, scheduled, request));
  if (kind !== 'superseded' && record.state === 'pending' && !isCancelled) {
    // Protection: a delayed message is acked only after its task exists.
    await armTask(parts, scheduled);
    return ack('scheduled');
  }
  const own = { ...request, seqRef: sourcedSequenceOf(message) };
  if (kind === 'superseded' && !hasSeen(record, own.instr) && numberOf(record) !== numberOf(own))
    await publishPendingTombstones(parts, tombstonesOf(own, 'superseded', message));
  return ack('superseded');
}

/**
 * When a message was first published. A dead letter redriven to this subscription must not count as
 * a newer instruction. Pub/Sub records the original time in an attribute, which
 * `pubsub-toolkit redrive` preserves. For the delay function's own dead letters the origin time is
 * used, unless the message was delayed before, since the origin time then predates this
 * instruction.
 */
function firstPublishedMs({
  attributes,
  publishTimeMs,
  subscription,
}: Message): number | undefined {
  const isLetter =
    attributes[attribute.deadSource] === subscription &&
    attributes[attribute.delayCount] === undefined;
  const origin = isLetter ? attributes[attribute.originTime] : undefined;
  const {
    CloudPubSubDeadLetterSourceSubscription: source = subscription,
    CloudPubSubDeadLetterSourceTopicPublishTime: first = origin,
  } = attributes;
  const firstMs = Date.parse(first ?? '');
  const isOwn = source === subscription || subscription.endsWith(`/subscriptions/${source}`);
  return isOwn && firstMs > 0 && !(publishTimeMs !== undefined && publishTimeMs < firstMs)
    ? firstMs
    : publishTimeMs;
}

/**
 * @param subscription a full subscription name, which supplies the project for a short topic name
 */
export const fullTopic = (topic: string, subscription: string): string =>
  fullTopicName(topic, /^projects\/([^/]+)/.exec(subscription)?.[1] ?? '');

/**
 * A message that passes through delay functions more often than this without a due time is in a
 * topic loop.
 */
const maxPasses = 16;

/**
 * How many times a message has passed through a delay function undelayed, including this time;
 * `undefined` if it is looping. The first pass sets no counter, because the origin attribute
 * already implies one pass.
 * @throws MALFORMED_MESSAGE
 */
export function passOf(message: Pick<Message, 'attributes'>): number | undefined {
  const implied = message.attributes[attribute.originId] === undefined ? '0' : '1';
  const passes = Number(countIn(message, attribute.delayPasses, implied)) + 1;
  return passes <= maxPasses ? passes : undefined;
}
