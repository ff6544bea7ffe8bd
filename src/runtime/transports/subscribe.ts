import type { VerdictHandler } from '../../shared/core/delivery.ts';
import { startRetries } from '../../shared/dead-letters/retries.ts';
import { startScheduler } from '../../shared/retries/scheduler.ts';
import { pullOptions, startSharedPull } from '../../shared/transports/pull.ts';
import { createControls, noControls } from '../consume/controls.ts';
import { alarmOf, defaultPolicyOf } from '../consume/retries.ts';
import { type ConsumingParts, openConsuming, type RunningSubscription, type SubscriptionConfig } from '../consume/subscription.ts';
import { storeTimeOf } from '../consume/subscription-streams.ts';
import { skippingIdleSweeps, sweepingInPull } from '../consume/sweeps.ts';
import type { Context } from '../context/context.ts';

/**
 * Pulls the messages of a subscription into a consumer, and runs what is due later by timers.
 * @throws NOT_FOUND, INVALID_SETTINGS
 */
export async function subscribe<Transaction>(
  context: Context<Transaction>,
  config: SubscriptionConfig,
  parts: ConsumingParts<Transaction>,
): Promise<RunningSubscription> {
  const { name, topic, consumer, pull: options, batch, controls = createControls(context, name, undefined) } = config;
  const { broker, resources, log, meter } = context;
  const { closing } = parts;
  const known = await resources.subscription(name, topic, () => storeTimeOf(context));
  const rules = { known, controls, isOrdered: (): boolean => pull.isOrdered(), defaultPolicy: defaultPolicyOf(context, known) };
  const consuming = await openConsuming(context, config, parts, rules);
  const { described, deliver, sweep, deadLetters, waits, batches } = consuming;
  const periodic = sweep && skippingIdleSweeps(context, consumer.name, sweep);
  // Protection: a subscription sweeps its parked messages.
  const handle = Object.assign<VerdictHandler, object>((...delivery) => deliver(...delivery), periodic ? { sweep: periodic.sweep } : {});
  const client = await broker.pull(name);
  // Protection: a subscription does not start after close.
  if (closing.aborted) return { ...described, controls: noControls, offerRetry() {}, tick: async () => undefined, async close() {} };
  // An advance of manual time waits for each ack, a thousand times in a week of redeliveries.
  const ackDelayMs = context.emulator?.time.waitFor ? 1 : undefined;
  // The rate of a batch handler counts calls, so it must not limit the deliveries that fill them.
  const pullRules = { ordering: known?.facts.ordering ?? 'unknown', pace: batch ? undefined : controls.pace, ackDelayMs } as const;
  // No await may follow: grpc-js leaks a stream that is cancelled a few microtasks after its start.
  const pull = startSharedPull({ ...client, handle, deadLetters, log, meter, options, sweepsAtStart: true }, pullRules);
  const { places } = pull;
  const alarm = alarmOf(context, controls.unlessPaused);
  waits.start(consuming.storedRetries, (given) =>
    startScheduler({ ...given, places, alarm, sweep: (stream) => given.sweep(stream, places) }),
  );
  const retryParts = consuming.deadLetterRetries(places);
  const retries = retryParts && startRetries(retryParts);
  const runDue = async (): Promise<undefined> => {
    await Promise.all([waits.settle(), sweep?.(undefined, places)]);
    for (const id of (await retryParts?.store.due(retryParts.owner, context.system.clock.nowMs(), 50)) ?? []) retries?.offer(id);
  };
  return {
    ...described,
    ...(sweep && { sweep: sweepingInPull(context, pull, sweep) }),
    controls: controls.of(pull, sweep && { sweep, places }, consuming.shadowCounts, batches),
    offerRetry: (id) => retries?.offer(id),
    tick: () => controls.unlessPaused(runDue()),
    work: { isIdle: pull.isIdle, isPaused: pull.isPaused, flush: consuming.flush, runDue },
    async close(atMostMs = Number.POSITIVE_INFINITY) {
      const timeoutMs = Math.min(atMostMs, options.closeTimeoutMs ?? pullOptions.closeTimeoutMs.default);
      await Promise.all([controls.close(), batches?.close(), periodic?.stop(), waits.stop(), retries?.stop(), pull.close({ timeoutMs })]);
    },
  };
}
