import type { ProbeLock, ProbeRun, ProbeStore } from '../../shared/backends/store/probes.ts';
import { coordinationIds } from '../../shared/core/coordination.ts';
import { refuseUnreadable, settledGet, settledPut } from '../../shared/core/records.ts';
import { system } from '../../shared/core/time.ts';

const lockKey = coordinationIds.probeLock;
/** The lock expires after this time, which is the longest wait for a doctor that was killed. */
const leaseMs = 15_000;
const renewEveryMs = 3_000;
/**
 * The lock's record lists at most this many earlier runs of `doctor --live` that need a cleanup.
 * Runs whose cleanup keeps failing eventually drop out.
 */
const mostRuns = 20;

/**
 * Lets only one `doctor --live` at a time use the test subscription. Each run adds itself to the
 * lock's record before it creates anything, so that the next run can remove its leftovers.
 * @param onLost called if another run has taken over, for example after this process was suspended
 */
export function createLock(store: ProbeStore, run: ProbeRun, onLost: () => void) {
  const parts = { store: store.locks, system, storeTimeoutMs: leaseMs };
  let held: { readonly record: ProbeLock; readonly version: string } | undefined;
  let writing: Promise<unknown> = Promise.resolve();
  let cancel = () => {};

  const write = async (record: ProbeLock, expected: string): Promise<boolean> => {
    const result = await settledPut(parts, lockKey, record, expected, 'forever');
    held = result.kind === 'applied' ? { record, version: result.version } : undefined;
    return held !== undefined;
  };
  const renew = async () => {
    if (held && !(await write({ ...held.record, rev: held.record.rev + 1 }, held.version)))
      onLost();
  };
  const renewLater = () => {
    cancel = system.clock.after(renewEveryMs, () => {
      // Ignore a failed renewal of the lock, because the next renewal tries again.
      writing = writing
        .then(renew)
        .catch(() => {})
        .then(() => held && renewLater());
    });
  };

  const take = async (): Promise<boolean> => {
    const current = await settledGet(parts, lockKey);
    if (current) refuseUnreadable(current.record, 'the lock of doctor');
    const { runId = '', rev = 0, runs = [] } = current?.record ?? {};
    if (
      current &&
      runId !== '' &&
      runId !== run.name &&
      current.nowMs < current.writtenAtMs + leaseMs
    )
      return false;
    const record = {
      v: 1,
      rev: rev + 1,
      runId: run.name,
      runs: [...runs.filter(({ name }) => name !== run.name).slice(-mostRuns), run],
    } as const;
    // The write is not retried after an error, so that a denied permission shows at once.
    const result = await store.locks.put(lockKey, record, current?.version ?? 'absent', 'forever');
    if (!('version' in result)) return false;
    held = { record, version: result.version };
    renewLater();
    return true;
  };

  return {
    /** @returns false while another run holds the lock */
    tryTake(): Promise<boolean> {
      const taking = take();
      writing = taking.catch(() => {});
      return taking;
    },
    /**
     * Updates this run's entry if the run holds the lock. Call this before creating more resources.
     */
    update(changed: ProbeRun): Promise<void> {
      const updating = writing.then(async () => {
        if (!held) return;
        const { record, version } = held;
        const runs = record.runs.map((one) => (one.name === run.name ? changed : one));
        if (await write({ ...record, rev: record.rev + 1, runs }, version)) return;
        onLost();
        throw new Error('another doctor --live has taken over');
      });
      writing = updating.catch(() => {});
      return updating;
    },
    /** The runs that need a cleanup, with this run last. Empty unless this run holds the lock. */
    async runs(): Promise<readonly ProbeRun[]> {
      await writing;
      return held?.record.runs ?? [];
    },
    /** @param left the runs whose leftovers the next run must remove */
    async release(left: readonly ProbeRun[]): Promise<void> {
      cancel();
      await writing;
      cancel();
      if (!held) return;
      const { record, version } = held;
      if (left.length === 0) await store.removeLock(lockKey, version);
      else
        await write(
          { ...record, rev: record.rev + 1, runId: '', opId: run.name, runs: left },
          version,
        );
      held = undefined;
    },
  };
}
