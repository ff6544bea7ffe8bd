import { type RunningWork, startDueWork } from '../shared/core/due-work.ts';
import { inTimeOf, timed } from '../shared/core/time.ts';
import { delayOptions } from '../shared/delay/options.ts';
import type { Store } from '../shared/store/store.ts';
import type { Context } from './context.ts';

/** A running publisher creates its own tasks within this time. */
const graceMs = 2_000;
/** The listener reports new marks; polling only covers a listener that has failed. */
const pollMs = 60_000;
const storeTimeoutMs = delayOptions.storeTimeoutMs.default;

/**
 * Watches for delayed messages whose publisher ended between its commit and the creation of their tasks, in a process that has not used delays.
 * Cloud Tasks' client is not loaded until there is such a message.
 *
 * @param startCreatingTasks called at the first such message
 */
export function watchAbandonedDelays<Transaction>(
  { config, system, log }: Context<Transaction>,
  { delayTransactions: transactions }: Store<Transaction>,
  startCreatingTasks: () => Promise<unknown>,
): RunningWork {
  const { clock } = inTimeOf(transactions, system);
  const { marks } = timed(transactions, clock, storeTimeoutMs);
  let isReported = false;

  const afterGrace = (signal: AbortSignal) =>
    new Promise<void>((resolve) => {
      const end = () => {
        cancel();
        signal.removeEventListener('abort', end);
        resolve();
      };
      const cancel = clock.after(graceMs, end);
      signal.addEventListener('abort', end);
      if (signal.aborted) end();
    });

  /** Whether a mark that is due now is still unclaimed after the grace period. */
  const isAnyAbandoned = async (signal: AbortSignal): Promise<boolean> => {
    const nowMs = clock.nowMs();
    const isAnyDue = async () => (await marks(nowMs, 1)).length > 0;
    if (!(await isAnyDue())) return false;
    await afterGrace(signal);
    return !signal.aborted && isAnyDue();
  };

  return startDueWork({
    name: 'the check for delayed messages without a task',
    async pass(signal) {
      if (!(await isAnyAbandoned(signal))) return false;
      if (config.delays.queues.length > 0) await startCreatingTasks();
      else if (!isReported) {
        isReported = true;
        log.warn({}, 'a delayed message has no task, and this process cannot create it: give connect queues, or set TASK_QUEUES');
      }
      return false;
    },
    watch: transactions.watch,
    pollMs: () => pollMs,
    clock,
    log,
  });
}
