import type { WakeDelays } from '../../runtime/background/wake-ups.ts';
import { createWakeUps } from '../../runtime/background/wake-ups.ts';
import type { RunningSubscription } from '../../runtime/consume/subscription.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import { endpointOf } from '../../runtime/transports/push-subscription.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import { pubsubNameOf } from './projects.ts';

/** A runtime with what `wakeSubscription` needs. `subscriptions` are those of this process. */
export type WakingRuntime = RuntimeContext & {
  readonly delays: WakeDelays;
  readonly subscriptions: ReadonlySet<RunningSubscription>;
};

/**
 * Makes a subscription run its stored work. A pull watches the store. A push service has CPU only in
 * a request, so it is sent a wake-up, through its registered queues unless this process names any.
 * @returns whether the work starts at once
 */
export async function wakeSubscription(
  context: RuntimeContext,
  delays: WakeDelays,
  running: ReadonlySet<RunningSubscription>,
  { consumer, subscription }: RetryOwner,
): Promise<boolean> {
  const own = [...running].find(
    (one) => one.consumer === consumer && shortName(one.name) === subscription,
  );
  if (own) return (await own.wakeNow?.()) ?? true;
  const registered = (await context.registry()).subscriptions.find(
    (one) => one.consumer === consumer && one.name === subscription,
  );
  const { delivery, service } = registered ?? {};
  if (delivery === 'pull') return true;
  const { config } = context;
  const name = fullSubscriptionName(
    registered ? await pubsubNameOf(context, registered) : subscription,
    service?.project ?? config.projectId,
  );
  const push = await context.resources.pushConfig(name);
  if (!push) return delivery === undefined;
  const endpoint = async () => endpointOf(push);
  // Data on an emulator must not cause a task on Google Cloud.
  const mayInfer = config.delays.namedQueues.length === 0 && !config.lacksTasksEmulator;
  const queues = mayInfer && service?.queues.length ? service.queues : undefined;
  const parts = { subscription, endpoint, delays, queues, timers: undefined };
  const ofService = fullSubscriptionName(subscription, service?.project ?? config.projectId);
  return context.projectGuard.actOn(ofService, createWakeUps(context, parts).now);
}
