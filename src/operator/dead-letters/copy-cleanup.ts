import type { PubSub } from '@google-cloud/pubsub';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import {
  type DeadLetterContext,
  letterStorePartsOf,
  namedDeadLetterTopic,
} from '../../runtime/context/dead-letters.ts';
import { deadLetterSubscription } from '../../shared/backends/google/dead-letter-subscription.ts';
import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { isHeld } from '../../shared/core/denials.ts';
import { textOf } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { delayConsumer } from '../../shared/core/names.ts';
import { isReadable } from '../../shared/core/records.ts';
import { waitAtMost } from '../../shared/core/time.ts';
import type { LetterStoreParts } from '../../shared/failures/dead-letters/parts.ts';
import type {
  AckHandle,
  DeadLetterMessage,
  DeadLetterSubscription,
} from '../../shared/failures/redrive/subscription.ts';
import { batchesOf } from '../redrive/scan.ts';
import {
  isTopicOfFunction,
  subscriptionOfDeadLetterTopic,
} from '../subscriptions/decide-function.ts';
import type { DeadLetterAction, DeadLetterCommandWork } from './commands.ts';
import { findRecord } from './redriven.ts';
import type { deadLetterCommandsOf } from './runtime-commands.ts';

// The root module alerts while a function's dead-letter subscription has a backlog, so the copy of
// a resolved dead letter must leave that subscription. No other subscription is read.

type Context = DeadLetterContext &
  Pick<RuntimeContext, 'projectGuard'> & { pubsub(): Promise<PubSub> };

/** How long pulls must return nothing before a subscription counts as empty. */
const waitMs = 3_000;
/** The time that a scheduled request spends on the cleanup, apart from its last batch. */
const requestMs = 5_000;
/** A pull can miss a message, so a function repeats its cleanup. */
const repeatMs = 600_000;

const hasAlert = (topic: string): boolean => subscriptionOfDeadLetterTopic(topic) !== undefined;

/** Logs a failure instead of rejecting. @returns the number of acked copies */
async function cleanUp(context: Context, topic: string, forMs: number): Promise<number> {
  const subscription = topic.replace('/topics/', '/subscriptions/');
  try {
    const copies = deadLetterSubscription(await context.pubsub(), subscription, { waitMs });
    const parts = await letterStorePartsOf(context);
    return await context.projectGuard.actOn(topic, () => ackResolvedCopies(parts, copies, forMs));
  } catch (error) {
    if (isHeld(error)) return 0;
    context.log[codeOf(Object(error).cause) === grpcCode.notFound ? 'debug' : 'warn'](
      { subscription, reason: textOf(error) },
      'copies of resolved dead letters were not acked, so their alert may continue; check that this account has roles/pubsub.subscriber on the subscription',
    );
    return 0;
  }
}

/** Retries or discards dead letters, and acks the copies of those that the command has closed. */
export async function resolveDeadLetters(
  runtime: Context & Pick<RuntimeContext, 'registry'>,
  commands: ReturnType<typeof deadLetterCommandsOf>,
  verb: DeadLetterAction,
  work: DeadLetterCommandWork,
): Promise<number> {
  const topics = new Set<string>();
  const count = await (await commands()).work(verb, {
    ...work,
    onResult(letter, result) {
      if (result.kind === 'published' || result.kind === 'discarded')
        topics.add(letter.record.topic ?? '');
      work.onResult?.(letter, result);
    },
  });
  const candidates = [...topics].filter(hasAlert);
  // A service of the library can have a dead-letter topic with such a name too.
  const registry = candidates.length > 0 && (await runtime.registry().catch(() => undefined));
  const ofFunctions = candidates.filter((topic) => registry && isTopicOfFunction(topic, registry));
  await Promise.all(ofFunctions.map((topic) => cleanUp(runtime, topic, Number.POSITIVE_INFINITY)));
  return count;
}

type Scheduled = { readonly commands?: Readonly<Record<string, () => Promise<object>>> };

/** Ends a function's scheduled request with a cleanup, if the function has closed dead letters. */
export function withCopyCleanup<Service extends Scheduled>(
  context: Context,
  service: Service,
): Service {
  const {
    config,
    log,
    system: { clock },
  } = context;
  const isDelay = config.service.program === 'delay';
  const path = isDelay ? '/relay' : '/sweep';
  const command = service.commands?.[path];
  const topic = namedDeadLetterTopic(config) ?? '';
  if (!command || config.lacksDatabase || !hasAlert(topic)) return service;
  // The release service shares the delay function's topic, and its dead letters have no consumer.
  const consumers = isDelay ? [delayConsumer, ''] : [config.settings.CONSUMER];
  /** The last cleanup that found nothing to ack. */
  let idle = { closed: 0, untilMs: 0 };

  const cleanUpIfDue = async () => {
    const { store } = await letterStorePartsOf(context);
    let closed = 0;
    for (const consumer of consumers) closed += await store.count({ state: 'closed', consumer });
    if (closed === 0 || (closed === idle.closed && clock.monotonicMs() < idle.untilMs)) return;
    if ((await cleanUp(context, topic, requestMs)) === 0)
      idle = { closed, untilMs: clock.monotonicMs() + repeatMs };
  };
  const run = async () => {
    const result = await command();
    const cleaning = cleanUpIfDue().catch(
      logFailure(log, 'warn', 'resolved dead letters were not counted'),
    );
    await waitAtMost(clock, 2 * requestMs, cleaning);
    return result;
  };
  return { ...service, commands: { ...service.commands, [path]: run } };
}

const batchSize = 100;

/**
 * Acks the topic copies of dead letters that were handled, discarded or republished. A record is
 * written before its copy is published and read after the copy is pulled, so the copy of a new
 * failure never meets an outdated `closed`.
 *
 * The scan ends with the first batch that has another message, because the backlog cannot become
 * empty then, and other tools cannot see the messages that the scan holds.
 * @param forMs no further batch is pulled after this time
 * @returns the number of acked copies
 * @throws STORE_UNAVAILABLE, or an error of the subscription
 */
async function ackResolvedCopies(
  parts: LetterStoreParts,
  subscription: DeadLetterSubscription,
  forMs: number,
): Promise<number> {
  const { clock } = parts.system;
  const untilMs = clock.monotonicMs() + forMs;
  const ifResolved = async (copy: DeadLetterMessage) => {
    const { record } = (await findRecord(parts, copy)) ?? {};
    return record && isReadable(record) && record.state === 'closed' ? [copy] : [];
  };
  const unacked = new Map<string, AckHandle>();
  let count = 0;
  try {
    for await (const batch of batchesOf(subscription, unacked, batchSize)) {
      const resolved = (await Promise.all(batch.map(ifResolved))).flat();
      await subscription.ack(...resolved);
      for (const { messageId } of resolved) unacked.delete(messageId);
      count += resolved.length;
      if (unacked.size > 0 || clock.monotonicMs() >= untilMs) break;
    }
    return count;
  } finally {
    // If the nack fails, Pub/Sub redelivers after the ack deadline.
    await subscription.release([...unacked.values()]).catch(() => {});
  }
}
