import type { DueSource } from '../../shared/scheduling/due-source.ts';
import { settleSources } from '../../shared/scheduling/request-driver.ts';
import { pullOptions, startSharedPull } from '../../shared/transports/pull.ts';
import { startSubscriptionSources } from '../background/subscription-sources.ts';
import { createControls, noControls } from '../consume/controls.ts';
import { alarmOf, defaultPolicyOf } from '../consume/retries.ts';
import {
  openSubscriptionConsumer,
  type RunningSubscription,
  type SubscriptionConfig,
  type SubscriptionConsumerParts,
} from '../consume/subscription.ts';
import { storeTimeOf } from '../consume/subscription-streams.ts';
import { sweepingInPull } from '../consume/sweeps.ts';
import type { RuntimeContext } from '../context/context.ts';

/**
 * Pulls the messages of a subscription into a consumer, and runs what is due later by timers.
 * @throws NOT_FOUND, INVALID_SETTINGS
 */
export async function subscribe<Transaction>(
  context: RuntimeContext<Transaction>,
  config: SubscriptionConfig,
  parts: SubscriptionConsumerParts<Transaction>,
): Promise<RunningSubscription> {
  const { name, topic, pull: options, batch } = config;
  const controls = createControls(context, name, config.perSecond);
  const { broker, resources, log, meter } = context;
  const { closing } = parts;
  const known = await resources.subscription(name, topic, () => storeTimeOf(context));
  const rules = {
    known,
    controls,
    isOrdered: (): boolean => pull.isOrdered(),
    isHandingOver: () => controls.isPaused() || controls.isClosing(),
    defaultPolicy: defaultPolicyOf(context, known),
  };
  const consuming = await openSubscriptionConsumer(context, config, parts, rules);
  const { described, deliver: handle, sweep, deadLetters } = consuming;
  const client = await broker.pull(name);
  // Protection: a subscription does not start after close.
  if (closing.aborted)
    return { ...described, controls: noControls, tick: async () => [], async close() {} };
  // An advance of manual time waits for each ack, a thousand times in a week of redeliveries.
  const ackDelayMs = context.emulator?.time.waitFor ? 1 : undefined;
  // The rate of a batch handler counts calls, so it must not limit the deliveries that fill them.
  const pullRules = {
    ordering: known?.facts.ordering ?? 'unknown',
    pace: batch ? undefined : controls.pace,
    ackDelayMs,
    handsOver: consuming.handsOver,
  } as const;
  // No await may follow: grpc-js leaks a stream that is cancelled a few microtasks after its start.
  const pull = startSharedPull({ ...client, handle, deadLetters, log, meter, options }, pullRules);
  const { slots } = pull;
  const sources = startSubscriptionSources(context, consuming, {
    inRequest: (pass) => pass(slots),
    timers: { scope: slots, alarm: alarmOf(context, controls.unlessPaused) },
    startSweeps: pull.startSweeps,
    // During a pause or close there is no slot, and `run` only hands the message over.
    listenerOf: ({ begin, run, expect }) => ({
      expect,
      offer: (id) => (slots.mayBegin() ? begin : run)(id, slots),
    }),
  });
  const runDue = (isLeftOut?: (source: DueSource) => boolean) =>
    controls.unlessPaused(
      sources.list().then((all) => settleSources(all.filter((source) => !isLeftOut?.(source)))),
    );
  return {
    ...described,
    ...(sweep && { sweep: sweepingInPull(context, pull, sweep) }),
    controls: controls.of(pull, consuming.slotLimits, consuming.shadowCounts),
    // Timers run retried dead letters, of which there may be too many for one request to wait for.
    tick: () => runDue(sources.isOfDeadLetters).then(() => []),
    work: {
      calls: controls.admission.calls,
      isIdle: pull.isIdle,
      isPaused: pull.isPaused,
      flush: consuming.flush,
      runDue,
    },
    async close(atMostMs = Number.POSITIVE_INFINITY) {
      const timeoutMs = Math.min(
        atMostMs,
        options.closeTimeoutMs ?? pullOptions.closeTimeoutMs.default,
      );
      await Promise.all([controls.close(timeoutMs), sources.stop(), pull.close({ timeoutMs })]);
      await controls.recorded();
    },
  };
}
