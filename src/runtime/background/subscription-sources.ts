import { textOf } from '../../shared/core/errors.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { withStoreClock } from '../../shared/core/time.ts';
import { type DueSource, startSources } from '../../shared/execution/scheduling/due-source.ts';
import {
  createLeasedRunner,
  type LeasedRecords,
  type LeasedRunner,
} from '../../shared/execution/scheduling/leased-runner.ts';
import { deadLetterRetries } from '../../shared/failures/dead-letters/retries.ts';
import type { WaitParts } from '../../shared/failures/retries/parts.ts';
import { storedRetries } from '../../shared/failures/retries/run.ts';
import type { RetryListener } from '../consume/retries.ts';
import type { SubscriptionConsumer } from '../consume/subscription.ts';
import { parkedSource, type SweepDriver } from '../consume/sweeps.ts';
import type { RuntimeContext } from '../context/context.ts';
import { takenOver } from './take-over.ts';

type Transport = SweepDriver & { listenerOf(runner: LeasedRunner): RetryListener };

/** A registration that failed is repeated after this long. */
const registerAgainMs = 60_000;

/**
 * Lists and starts the due work of a subscription. Stored retries, and the work of the subscriptions
 * that it may replace, join the list once there is a database.
 */
export function startSubscriptionSources(
  context: RuntimeContext,
  consuming: SubscriptionConsumer,
  transport: Transport,
) {
  const { waits, sweep, search, described, membership } = consuming;
  const { sources, add, stop } = startSources([consuming.replayReports]);
  const { clock } = context.system;
  const storeSystem = () => withStoreClock(context.store.current()?.retries ?? {}, context.system);
  const deadLetters = new Set<DueSource>();
  const sourceOf = (records: LeasedRecords) => createLeasedRunner(records, transport).source;
  const addDeadLetters = (records: LeasedRecords): void => {
    const source = sourceOf(records);
    deadLetters.add(source);
    add(source);
  };

  const addOthers = async (parts: WaitParts): Promise<void> => {
    if (!membership) return;
    await membership.register();
    const letters = await consuming.deadLetterRetries();
    for (const subscription of [...membership.replaces(), ...membership.siblings()]) {
      const owner = { ...parts.owner, subscription };
      const retries = storedRetries({ ...parts, ...consuming.storedRetries, owner });
      add(sourceOf(takenOver(retries, subscription, membership)));
      if (letters)
        addDeadLetters(
          takenOver(
            deadLetterRetries({ ...letters, system: storeSystem(), owner }),
            subscription,
            membership,
          ),
        );
    }
  };
  let addingOthers: Promise<void> | undefined;
  let cancelRepeat: (() => void) | undefined;
  let isStopped = false;
  const startOthers = (parts: WaitParts): void => {
    addingOthers = addOthers(parts).catch((error: unknown) => {
      context.log.debug({ reason: textOf(error) }, 'other subscriptions of the consumer not read');
      if (!isStopped) cancelRepeat = clock.after(registerAgainMs, () => startOthers(parts));
    });
  };

  waits.start((parts) => {
    const own = createLeasedRunner(
      storedRetries({ ...parts, ...consuming.storedRetries }),
      transport,
    );
    add(own.source);
    startOthers(parts);
    return transport.listenerOf(own);
  });
  const addOwnDeadLetters = lazy(async () => {
    const letters = await consuming.deadLetterRetries();
    // Protection: a pass runs retried dead letters.
    if (letters) addDeadLetters(deadLetterRetries({ ...letters, system: storeSystem() }));
  });
  // Their parts are open already, so this cannot fail.
  if (!context.config.preset.opensOnDemand) void addOwnDeadLetters();
  // Protection: a subscription sweeps its parked messages.
  if (sweep) add(parkedSource(context, described.consumer, { sweep, search }, transport));

  return {
    async list(): Promise<readonly DueSource[]> {
      await Promise.all([waits.open(), addOwnDeadLetters()]);
      await addingOthers;
      return sources;
    },
    isOfDeadLetters: (source: DueSource): boolean => deadLetters.has(source),
    stop(): Promise<void> {
      isStopped = true;
      cancelRepeat?.();
      return stop();
    },
  };
}
