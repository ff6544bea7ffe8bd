import { errorCodeOf } from '../../shared/core/errors.ts';
import type { QueueState, Scheduler } from '../../shared/core/ports.ts';
import { createDelayClient, type DelaysParts } from '../../shared/delay/client.ts';
import { hasTask, ledgerKeyOf } from '../../shared/delay/ledger.ts';
import { createRepair } from '../../shared/delay/repair.ts';
import { createDelayStatus, type LatenessStore } from '../../shared/delay/status.ts';
import type { ReleaseTarget } from '../../shared/delay/tasks.ts';
import type { ResolvedSettings } from '../config/resolve-settings.ts';

type Parts = DelaysParts & { readonly lateness: LatenessStore };

/**
 * Operator commands for the delayed messages of all services. Each new task calls the release
 * service of its own queue.
 */
export function createDelayCommands(
  own: Parts,
  resolved: ResolvedSettings,
  schedulerOf: (release: ReleaseTarget) => Scheduler,
  cancelOwing: Parameters<typeof createDelayClient>[1],
) {
  const scheduler: Scheduler = {
    ...own.scheduler,
    schedule: async (task) => schedulerOf(resolved.releaseOf(task.queue)).schedule(task),
  };
  const parts = { ...own, scheduler, queueOf: resolved.queueOf };
  const checking = { ...parts, queues: resolved.queues };
  return {
    ...createDelayClient(parts, cancelOwing),
    status: createDelayStatus(checking),
    repair: createRepair(checking),
    /** The Cloud Tasks queues that `status` and `repair` check. */
    queues: resolved.queues,
    /**
     * The queue of a delayed message, if that queue is not dispatching. Also `undefined` if its
     * state cannot be read.
     */
    async stoppedQueueOf(
      id: string,
    ): Promise<{ readonly queue: string; readonly state: QueueState } | undefined> {
      const { stored } = await own.ledger.look(ledgerKeyOf(id));
      try {
        const queue = stored && resolved.queueOf(stored.record);
        const state = queue && hasTask({ queue }) ? await scheduler.stateOf(queue) : 'running';
        return queue && state !== 'running' ? { queue, state } : undefined;
      } catch (error) {
        if (errorCodeOf(error) === undefined) throw error;
        return undefined;
      }
    },
  };
}
