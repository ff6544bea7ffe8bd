import { type RunningWork, startDueWork } from '../shared/core/due-work.ts';
import { isReadable, settledGet } from '../shared/core/records.ts';
import { inTimeOf, timed } from '../shared/core/time.ts';
import { delayOptions } from '../shared/delay/options.ts';
import { firestoreDelayLedger } from '../shared/firestore/delays.ts';
import { queuesOf } from './queues.ts';
import { firestoreDelayTransactions } from './task-marks.ts';
import type { Base } from './toolkit.ts';

/** A running publisher creates its own tasks within this time, and its settings are the right ones for them. */
const graceMs = 2_000;
/** The listener reports new marks; polling only covers a listener that has failed. */
const pollMs = 60_000;
const marksAtOnce = 100;
const storeTimeoutMs = delayOptions.storeTimeoutMs.default;

/**
 * Watches for delayed messages whose publisher ended between its commit and the creation of their tasks, in a process that has not used delays.
 * Cloud Tasks' client is not loaded until there is such a message.
 *
 * @param startCreatingTasks called when such a message is in one of this connection's queues
 */
export function watchAbandonedDelays(base: Base, startCreatingTasks: () => Promise<unknown>): RunningWork {
  const { system, log, prefix } = base;
  const transactions = firestoreDelayTransactions(base.firestore(), system.clock, prefix);
  const ledger = { store: firestoreDelayLedger(base.firestore(), system.clock, prefix), system, storeTimeoutMs };
  const { clock } = inTimeOf(transactions, system);
  const { marks } = timed(transactions, clock, storeTimeoutMs);
  const reported = new Set<string>();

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

  /** The queues of the messages that are without a task before and after the grace period. */
  const queuesOfAbandoned = async (signal: AbortSignal): Promise<ReadonlySet<string>> => {
    const nowMs = clock.nowMs();
    const before = new Set((await marks(nowMs, marksAtOnce)).map(({ id }) => id));
    if (before.size > 0) await afterGrace(signal);
    if (before.size === 0 || signal.aborted) return new Set();
    const abandoned = (await marks(nowMs, marksAtOnce)).filter(({ id }) => before.has(id));
    const entries = await Promise.all(abandoned.map(({ entryKey }) => settledGet(ledger, entryKey)));
    return new Set(entries.flatMap((entry) => (entry && isReadable(entry.record) && entry.record.queue ? [entry.record.queue] : [])));
  };

  return startDueWork({
    name: 'the check for delayed messages without a task',
    async pass(signal) {
      const queues = await queuesOfAbandoned(signal);
      if (queuesOf(base).some((queue) => queues.has(queue))) await startCreatingTasks();
      else
        for (const queue of queues) {
          if (reported.has(queue)) continue;
          reported.add(queue);
          log.warn(
            { queue },
            'a delayed message has no task, and its queue is not ours: run a process that has it in queues or TASK_QUEUES',
          );
        }
      return false;
    },
    watch: transactions.watch,
    pollMs: () => pollMs,
    clock,
    log,
  });
}
