import { logFailure } from '../shared/core/log-failure.ts';
import { withTimeout } from '../shared/core/time.ts';
import type { RunningSubscription, SubscriptionConfig } from './consume/subscription.ts';
import type { RuntimeContext } from './context/context.ts';
import { beforeKill, shutdownLimits } from './shutdown.ts';
import type { RunningReceiver } from './transports/receive.ts';

/** Short, because a transaction holds its locks during the check. */
const checkMs = 3_000;

/**
 * Behaviour that depends on the platform, and on whether the connection pulls or receives pushes.
 */
export function createPlatform(
  { config, system, log }: Pick<RuntimeContext, 'config' | 'system' | 'log'>,
  receivers: ReadonlySet<RunningReceiver>,
  setTimers: (areOn: boolean) => Promise<void>,
) {
  const { cpu, isThrottled, mayThrottle, killsSoon } = config.platform;
  let hasPulled = false;
  let wantsLongClose = false;
  const closesSlowly = ({ closeTimeoutMs = 0 }: SubscriptionConfig['pull']) =>
    closeTimeoutMs > shutdownLimits.handlersMs;

  return {
    async pulls({ name, pull }: SubscriptionConfig): Promise<void> {
      if (isThrottled && !hasPulled)
        log.warn(
          { subscription: name },
          "subscribe needs CPU between requests, which Cloud Run and Cloud Functions do not allocate by default: use a push subscription with ptk.receive; or deploy with --no-cpu-throttling --min-instances=1, and pass cpu: 'always' to connect",
        );
      hasPulled = true;
      wantsLongClose ||= closesSlowly(pull);
      await setTimers(true);
    },
    async receives({ pull }: SubscriptionConfig): Promise<void> {
      wantsLongClose ||= closesSlowly(pull);
      if (isThrottled && !hasPulled) await setTimers(false);
    },
    /** A program that pulls already needs CPU at all times. */
    mayLoseCpu(): 'certain' | 'possible' | false {
      if (!config.relays || cpu === 'always') return false;
      if (receivers.size > 0 || (isThrottled && !hasPulled)) return 'certain';
      return mayThrottle && !hasPulled && 'possible';
    },
    /** Whether `close` must end within Cloud Run's ten seconds. */
    isKilledSoon: (): boolean =>
      !wantsLongClose && (killsSoon || (receivers.size > 0 && !hasPulled)),
    /** Closes one subscription, on Cloud Run within its ten seconds unless it asks for longer. */
    close: (running: RunningSubscription, pull: SubscriptionConfig['pull']): Promise<void> =>
      killsSoon && !closesSlowly(pull)
        ? beforeKill(system.clock, log, running.close(shutdownLimits.handlersMs))
        : running.close(),
    /**
     * Schedules a wake-up to look for unfinished work soon. The wake-up of any receiver runs the
     * relay.
     */
    async check(): Promise<void> {
      const [receiver] = receivers;
      if (!receiver) return;
      await withTimeout(
        system.clock,
        checkMs,
        'Cloud Tasks',
        receiver.check(),
        'SERVICE_UNAVAILABLE',
      ).catch(logFailure(log, 'warn', 'wake-up not created; the next tick finishes what is left'));
    },
  };
}
