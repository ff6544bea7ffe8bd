import { longestRetentionSeconds } from '../../shared/backends/google/safe-resources.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { requestTimeLimit } from '../../shared/core/time.ts';
import type { DueSource } from '../../shared/execution/scheduling/due-source.ts';
import { startDueWork } from '../../shared/execution/scheduling/timer-driver.ts';
import { cursorKeepMs } from '../../shared/fifo/retention/decide-expiry.ts';
import { createStreamExpiry } from '../../shared/fifo/retention/expiry.ts';
import type { RunningSubscription } from '../consume/subscription.ts';
import type { RuntimeContext } from '../context/context.ts';

const checkEveryMs = 3_600_000;
/** Lets a process open its subscriptions first, and keeps the expiry out of a cold start. */
const firstCheckMs = 60_000;

type Subscriptions = Iterable<Pick<RunningSubscription, 'consumer' | 'known'>>;

/** How long each consumer's subscriptions can deliver a message, also after a seek. */
function messageRetentionsOf(subscriptions: Subscriptions): Map<string, number> {
  const byConsumer = new Map<string, number>();
  for (const { consumer, known } of subscriptions) {
    const { retentionSeconds = longestRetentionSeconds, topicRetentionSeconds = 0 } =
      known?.facts ?? {};
    const retentionMs = Math.max(retentionSeconds, topicRetentionSeconds) * 1_000;
    byConsumer.set(consumer, Math.max(byConsumer.get(consumer) ?? 0, retentionMs));
  }
  return byConsumer;
}

/** Deletes idle counters, and the idle cursors of the consumers that this process runs. */
export function streamExpirySource(
  { store, system, log }: Pick<RuntimeContext, 'store' | 'system' | 'log'>,
  retentionDays: number,
  subscriptions: Subscriptions,
): DueSource {
  const { clock } = system;
  const keepMs = retentionDays * 86_400_000;
  const opened = lazy(async () => createStreamExpiry(await store(), system));
  /** The pass of the timer, which a tick or `settled` joins. */
  let running: Promise<boolean> | undefined;
  const expirePages = async () => {
    const expiry = await opened();
    let hasMore = await expiry.counters(keepMs);
    for (const [consumer, messagesMs] of messageRetentionsOf(subscriptions))
      hasMore = (await expiry.cursors(consumer, cursorKeepMs(keepMs, messagesMs))) || hasMore;
    return hasMore;
  };
  const pass = () => {
    running ??= expirePages().finally(() => {
      running = undefined;
    });
    return running;
  };
  return {
    async runDue() {
      const hasTime = requestTimeLimit(clock);
      let more = await pass();
      while (more && hasTime()) more = await pass();
      return { done: 0, failed: 0, more };
    },
    start: () =>
      startDueWork({
        name: 'the expiry of streams',
        pass,
        pollMs: () => checkEveryMs,
        firstPassMs: firstCheckMs,
        clock,
        log,
      }),
  };
}
