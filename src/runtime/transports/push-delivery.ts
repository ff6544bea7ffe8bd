import { answerPush } from '../../shared/backends/transports/push.ts';
import {
  type DeliveryContext,
  isRunningDuplicate,
  lazyContext,
  nack,
  orderingOf,
  waitOf,
} from '../../shared/core/delivery.ts';
import { isPermissionDenied } from '../../shared/core/denials.ts';
import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import type { Message } from '../../shared/core/message.ts';
import { isFailure } from '../../shared/core/retry-policy.ts';
import { needsCheck } from '../../shared/delay/decide-wake-ups.ts';
import { captureScope } from '../../shared/execution/executor.ts';
import { createRequestPasses, type PassParts } from '../background/request-passes.ts';
import { needsWakeTimers } from '../background/wake-timers.ts';
import type { createControls } from '../consume/controls.ts';
import { openSubscriptionConsumer } from '../consume/open-consumer.ts';
import type { SubscriptionConfig, SubscriptionConsumerParts } from '../consume/subscription.ts';
import type { Wrapper } from '../consume/wrappers.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { KnownSubscription } from '../context/resources.ts';
import { missingForStoredRetries } from './decide-push-retries.ts';

type PushDeliveryParts<Transaction> = SubscriptionConsumerParts<Transaction> &
  PassParts & {
    readonly controls: ReturnType<typeof createControls>;
    /** Whether a task could call the receiver, given its subscription's settings. */
    readonly hasEndpoint: (known: KnownSubscription | undefined) => boolean;
    /** Called with the fix for each nack that a stored retry would have avoided. */
    readonly onAvoidableNack: (fix: string) => void;
  };

/**
 * The layers of a receiver, based on its subscription's known settings.
 * @throws INVALID_SETTINGS, NOT_FOUND
 */
export async function openPushDelivery<Transaction>(
  context: RuntimeContext<Transaction>,
  config: SubscriptionConfig,
  parts: PushDeliveryParts<Transaction>,
  known: KnownSubscription | undefined,
) {
  const { log, storeSetup } = context;
  const { name, consumer } = config;
  const { controls, wakes } = parts;
  // A request that waits for an earlier message costs money, and that message may be at another
  // instance.
  const fifo = consumer.fifo && {
    ...consumer.fifo,
    options: { holdMs: 0, ...consumer.fifo.options },
  };
  const { hasQueue } = context.config.wakeUps;
  const { isFunction, hasTicks } = context.config.preset;
  const facts = {
    isFunction,
    hasDatabase:
      consumer.mode === 'off'
        ? fifo !== undefined
        : context.config.hasDatabase || consumer.mode === 'inbox',
    hasTimers: needsWakeTimers(context),
    hasQueue,
    hasEndpoint: name !== '' && parts.hasEndpoint(known),
    isRead: known !== undefined,
  };
  const fix = missingForStoredRetries(facts);

  /** A delivery is acked only after a wake-up is scheduled for the work that it leaves. */
  const schedulingWakeUps: Wrapper = (deliver) => async (message, given) => {
    const verdict = await deliver(message, given);
    const isAvoidable =
      isFailure(verdict) || isRunningDuplicate(verdict) || (config.holdUntil && waitOf(verdict));
    if (fix && isAvoidable) parts.onAvoidableNack(fix);
    if (
      !hasTicks ||
      !needsCheck(verdict) ||
      !(context.config.hasDatabase || (await storeSetup.exists()))
    )
      return verdict;
    try {
      await wakes.check();
      return verdict;
    } catch (error) {
      // After a rejection every redelivery would end the same way.
      const mayPass =
        errorCodeOf(error) !== 'REFUSED' &&
        errorCodeOf(error) !== 'NOT_FOUND' &&
        !isPermissionDenied(error);
      const instead = mayPass ? 'the message is nacked' : 'the next tick finishes what is left';
      log.error({ subscription: name, reason: textOf(error) }, `wake-up not created; ${instead}`);
      return mayPass ? nack('storeUnavailable') : verdict;
    }
  };

  const consuming = await openSubscriptionConsumer(
    context,
    { ...config, consumer: { ...consumer, fifo } },
    parts,
    {
      known,
      controls,
      isPushed: true,
      // Pushes continue during a pause, and only a task can call another instance.
      isHandingOver: () => controls.isClosing() && hasQueue,
      wakeOthers: wakes.anyInstance,
      // Pub/Sub pushes one message of an ordering key at a time.
      isOrdered: () => known?.facts.ordering ?? true,
      runsStoredRetries: fix === undefined,
      isWoken: !missingForStoredRetries({ ...facts, hasDatabase: true }),
      wrapper: schedulingWakeUps,
    },
  );
  const { deliver: handle, deadLetters } = consuming;

  return {
    ...consuming,
    known,
    passes: createRequestPasses(context, consuming, parts),
    /** `heldMs` is the age of the request, which includes its wait for a concurrency slot. */
    answer: (
      message: Message,
      signal: AbortSignal,
      slot: Pick<DeliveryContext, 'heldMs' | 'slotSharing' | 'hasNoSlot' | 'maxWaitMs'> = {},
    ) =>
      answerPush(
        { handle, deadLetters, log },
        message,
        lazyContext(() => signal, {
          deliverySource: 'push',
          deliveryOrdering: orderingOf(message),
          scope: captureScope(),
          heldMs: () => 0,
          ...slot,
        }),
      ),
  };
}
