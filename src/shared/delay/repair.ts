import { errorCodeOf, type Failure, rethrowUnless, textOf } from '../core/errors.ts';
import { refuseIgnored } from '../core/ignored-members.ts';
import type { PayloadStore, QueueState } from '../core/ports.ts';
import { withStoreTimeouts } from '../core/time.ts';
import { awaitsTask } from './decide.ts';
import {
  type DelayServices,
  getEntry,
  type QueueChoice,
  rearm,
  resolveDelayParts,
  taskNamesOf,
} from './entries.ts';
import {
  type DelayState,
  hasTask,
  type Listed,
  pagesOf,
  readable,
  releaseFailureIn,
} from './ledger.ts';
import { keepLonger, keepMsUntil } from './payloads.ts';
import { graceMs } from './task-checks.ts';

export type RepairParts = Pick<
  DelayServices,
  'ledger' | 'scheduler' | 'queues' | 'system' | 'options'
> &
  QueueChoice & {
    /**
     * If set, the payloads of repaired entries are kept for as long as their new tasks may be
     * retried.
     */
    readonly payloads?: PayloadStore;
  };

export type Repaired = {
  readonly queues: readonly { readonly queue: string; readonly state: QueueState }[];
  /** The number of entries checked. */
  readonly checked: number;
  /** Entries whose missing task was recreated. */
  readonly rearmed: number;
  /**
   * Entries that are overdue although their task exists, which indicates a paused or backlogged
   * queue, or that need no task.
   */
  readonly overdue: number;
  /**
   * Entries without a task that were left alone because their writer may still create it. Run the
   * repair again in a minute.
   */
  readonly tooNew: number;
  /** Entries that could not be checked or repaired. */
  readonly failed: number;
  /** The reason for the last failure. */
  readonly failure?: string;
  /** The first 100 failures. */
  readonly failures?: readonly { readonly id: string; readonly reason: string }[];
  /** Entries whose last release attempt failed. A new task does not help: fix the cause. */
  readonly failing?: number;
  /** The first 100 failing releases. */
  readonly failingReleases?: readonly {
    readonly id: string;
    readonly target: string;
    readonly failure: Failure;
  }[];
};

const maxListed = 100;

/**
 * Recreates the missing tasks of ledger entries under new names (protocol 5.6). Use it after a
 * queue was purged or deleted, or a publisher crashed between writing an entry and creating its
 * task. It is safe to repeat and to run during normal operation.
 * @returns a function that runs the repair and may throw STORE_UNAVAILABLE or SERVICE_UNAVAILABLE
 * @example
 * const repair = createRepair({ ledger, scheduler, queues: [queue], system });
 * const { rearmed, failed } = await repair();
 */
export function createRepair(parts: RepairParts): () => Promise<Repaired> {
  refuseIgnored('createRepair', parts);
  const resolved = resolveDelayParts(parts);
  const { scheduler, payloads, queues, system, storeTimeoutMs } = resolved;
  const ledger = withStoreTimeouts(parts.ledger, system.clock, storeTimeoutMs);

  const repaired = async ({
    stored,
  }: Listed): Promise<'rearmed' | 'overdue' | 'tooNew' | undefined> => {
    const { id, dueAtMs } = readable(stored);
    const ifOverdue = dueAtMs < stored.nowMs - graceMs ? 'overdue' : undefined;
    if (!hasTask(stored.record)) return ifOverdue;
    for (const name of taskNamesOf(stored.record, stored.nowMs))
      if (await scheduler.exists(name)) return ifOverdue;
    // The task may be missing because it has just completed. The conditional write then fails.
    if (awaitsTask(stored, graceMs)) {
      const { payload } = stored.record;
      if (payload && payloads)
        await keepLonger(payloads, payload, keepMsUntil(dueAtMs, stored.nowMs)).catch(
          (error: unknown) => {
            // The release service dead-letters a message whose payload is missing.
            rethrowUnless(error, 'PAYLOAD_MISSING');
          },
        );
      return (await rearm(resolved, stored)) ? 'rearmed' : undefined;
    }
    // An entry that was listed may have been published or replaced since.
    return (await getEntry(resolved, id))?.version === stored.version ? 'tooNew' : undefined;
  };

  return async () => {
    const states = await Promise.all(
      queues.map(async (queue) => ({ queue, state: await scheduler.stateOf(queue) })),
    );
    const counts = { checked: 0, rearmed: 0, overdue: 0, tooNew: 0, failed: 0 };
    let failure: string | undefined;
    let failing = 0;
    const failures: { id: string; reason: string }[] = [];
    const failingReleases: { id: string; target: string; failure: Failure }[] = [];
    const count = async (entry: Listed) => {
      counts.checked += 1;
      const { id = entry.key, target } = entry.stored.record;
      const ofRelease = releaseFailureIn(entry.stored.record).failure;
      if (ofRelease && ++failing <= maxListed)
        failingReleases.push({ id, target, failure: ofRelease });
      try {
        const outcome = await repaired(entry);
        if (outcome) counts[outcome] += 1;
      } catch (error) {
        if (errorCodeOf(error) === undefined) throw error;
        counts.failed += 1;
        failure = textOf(error);
        if (counts.failed <= maxListed) failures.push({ id, reason: failure });
      }
    };
    // This order visits each entry once, even if its new task is dispatched immediately.
    for (const state of ['releasing', 'pending'] satisfies DelayState[])
      for await (const page of pagesOf(ledger, state)) await Promise.all(page.map(count));
    return {
      queues: states,
      ...counts,
      ...(failure !== undefined && { failure, failures }),
      ...(failing > 0 && { failing, failingReleases }),
    };
  };
}
