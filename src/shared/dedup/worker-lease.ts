import {
  type CoordinationStore,
  coordinationIds,
  type LeaseFields,
  recordAccessor,
} from '../core/coordination.ts';
import type { LayerParts } from '../core/delivery.ts';
import { hash, type Message } from '../core/message.ts';
import { untilClose } from '../core/time.ts';
import type { Executor } from '../execution/executor.ts';
import { sharedRecords } from '../execution/scheduling/shared-records.ts';
import {
  busyCommits,
  crashedAtMs,
  mayHaveCrashed,
  renewEveryMs,
  type WorkerLease,
  withWorkerLease,
  workerLeaseMs,
} from './decide-units.ts';

/** The busy workers of a consumer (**wire**). */
type WorkersRecord = LeaseFields & { readonly workers?: readonly WorkerLease[] };

export type WorkerLeaseParts = LayerParts & {
  readonly leases: CoordinationStore;
  readonly executor: Pick<Executor, 'trackWrite' | 'onClose'>;
};

/** In a deployment, all workers give up their leases at once. */
const leaveTries = 3;

const workerLeasesOf = (consumer: string) =>
  recordAccessor<WorkersRecord>(coordinationIds.workerLeases(consumer), 'forever');

export type OwnLease = ReturnType<typeof createWorkerLease>;

/** Holds a worker's lease while the worker is busy, or has a run without a claim. */
export function createWorkerLease(parts: WorkerLeaseParts) {
  const { consumer, system, executor } = parts;
  const { clock } = system;
  const workerLeases = workerLeasesOf(consumer);
  const id = hash(system.randomId()).slice(0, 12);
  const records = sharedRecords(parts, () => id);
  /** Set while new runs may rely on the lease. `untilMs` is monotonic. */
  let held: { readonly untilMs: number; readonly crashedAtMs: number } | undefined;
  let commits = { count: 0, sinceMs: clock.monotonicMs() };
  let runs = 0;
  let isClosed = false;
  let holding: Promise<void> | undefined;
  let endPause = () => {};

  /** @param leaseMs absent to give up the lease */
  const write = async (leaseMs?: number): Promise<typeof held> => {
    const sentAtMs = clock.monotonicMs();
    let nowMs: number | undefined;
    const written = await records.update(workerLeases, (current) => {
      nowMs = current?.nowMs;
      // Only the read of a record shows the store's clock.
      if (!current) return { workers: [] };
      const own = { id, untilMs: leaseMs && current.nowMs + leaseMs };
      return { workers: withWorkerLease(current.record.workers ?? [], own, current.nowMs) };
    });
    if (!written) return undefined;
    if (nowMs === undefined) return write(leaseMs);
    return {
      untilMs: sentAtMs + (leaseMs ?? 0),
      crashedAtMs: crashedAtMs(written.record?.workers ?? [], nowMs),
    };
  };

  const pause = () =>
    new Promise<void>((resolve) => {
      const cancel = clock.after(renewEveryMs, resolve, untilClose);
      endPause = () => resolve(cancel());
      if (isClosed && runs === 0) endPause();
    });

  const hold = async () => {
    for (let triesLeft = leaveTries; ;) {
      const isBusy = commits.count >= busyCommits && !isClosed;
      commits = { count: 0, sinceMs: clock.monotonicMs() };
      if (!isBusy) held = undefined;
      const isLeaving = !isBusy && runs === 0;
      const renewed = await write(isLeaving ? undefined : workerLeaseMs);
      if (isLeaving && (renewed || (isClosed && --triesLeft === 0))) return;
      if (isBusy) held = renewed ?? held;
      await pause();
    }
  };

  /** A lease that a clean shutdown left behind would look like a crash. */
  const leaveIfClosed = () => {
    if (!isClosed || runs > 0 || !holding) return;
    endPause();
    executor.trackWrite(holding);
  };
  executor.onClose(() => {
    isClosed = true;
    leaveIfClosed();
  });

  return {
    /** Whether the lease can stand in for the claim of a message. */
    covers(message: Message): boolean {
      // Protection: a unit needs the lease of a busy worker.
      const isHeld =
        held !== undefined &&
        clock.monotonicMs() < held.untilMs &&
        !mayHaveCrashed(message, held.crashedAtMs);
      return isHeld && !isClosed;
    },
    beginRun(): void {
      runs += 1;
    },
    endRun(): void {
      runs -= 1;
      leaveIfClosed();
    },
    countCommit(): void {
      if (!holding && clock.monotonicMs() - commits.sinceMs > renewEveryMs)
        commits = { count: 0, sinceMs: clock.monotonicMs() };
      commits.count += 1;
      if (commits.count >= busyCommits && !isClosed)
        holding ??= hold().finally(() => (holding = undefined));
    },
  };
}
