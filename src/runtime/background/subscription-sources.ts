import { withStoreClock } from '../../shared/core/time.ts';
import { deadLetterRetries } from '../../shared/dead-letters/retries.ts';
import { storedRetries } from '../../shared/retries/run.ts';
import { startSources } from '../../shared/scheduling/due-source.ts';
import { createLeasedRunner, type LeasedRunner } from '../../shared/scheduling/leased-runner.ts';
import type { RetryListener } from '../consume/retries.ts';
import type { SubscriptionConsumer } from '../consume/subscription.ts';
import { parkedSource, type SweepDriver } from '../consume/sweeps.ts';
import type { RuntimeContext } from '../context/context.ts';

type Transport = SweepDriver & { listenerOf(runner: LeasedRunner): RetryListener };

/**
 * Lists and starts the due work of a subscription. Stored retries join the list once there is a
 * database.
 */
export function startSubscriptionSources<Transaction>(
  context: RuntimeContext<Transaction>,
  consuming: SubscriptionConsumer,
  transport: Transport,
) {
  const { waits, sweep, described, deadLetterRetries: letters } = consuming;
  const { sources, add, stop } = startSources([]);

  waits.start((parts) => {
    const { replaces, ...handlers } = consuming.storedRetries;
    const runnerOf = (subscription: string) => {
      const owner = { ...parts.owner, subscription };
      const runner = createLeasedRunner(storedRetries({ ...parts, ...handlers, owner }), transport);
      add(runner.source);
      return runner;
    };
    const own = runnerOf(parts.owner.subscription);
    for (const deleted of replaces) runnerOf(deleted);
    return transport.listenerOf(own);
  });
  const system = withStoreClock(context.store.current()?.retries ?? {}, context.system);
  const deadLetters =
    letters && createLeasedRunner(deadLetterRetries({ ...letters, system }), transport).source;
  // Protection: a pass runs retried dead letters.
  if (deadLetters) add(deadLetters);
  // Protection: a subscription sweeps its parked messages.
  if (sweep) add(parkedSource(context, described.consumer, sweep, transport));

  return { list: () => waits.open().then(() => sources), deadLetters, stop };
}
