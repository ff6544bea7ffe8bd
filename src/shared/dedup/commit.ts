import { type LayerParts, nack } from '../core/delivery.ts';
import type { LeaseLock } from '../core/lease.ts';
import { readOptions } from '../core/options.ts';
import { timedTransaction } from '../core/timed-transaction.ts';
import type { Slot } from '../execution/admission.ts';
import { notStarted, outcomeOf } from '../execution/decide.ts';
import { type Executor, holdsOf, type Jobs } from '../execution/executor.ts';
import type { Job, Outcome } from '../execution/job.ts';
import type { DedupRecord } from './decide.ts';
import type { DedupParts } from './dedup.ts';
import { dedupOptions } from './options.ts';
import { areStillHeld, withRowLocks } from './row-locks.ts';
import type { KeyJob, Strategy } from './strategy.ts';
import type { CursorMove, HandlerTransactions, HandlerWork, LockRecords } from './transactions.ts';

/**
 * Makes one handler call for jobs whose keys are claimed.
 * @returns an outcome for each
 * @throws STORE_UNAVAILABLE
 */
export type RunJobs = ((jobs: Jobs<KeyJob>) => Promise<Outcome[]>) & Pick<Strategy, 'rowLocks'>;

export const strategyOf = (run: RunJobs): Strategy => ({
  commitsRecord: true,
  rowLocks: run.rowLocks,
  run: async (job) => (await run([job]))[0] ?? notStarted,
});

/**
 * Runs a handler in a transaction that also completes its dedup records, and the cursors of a
 * batch's streams. The commit is conditional on the version of every lease, so a run that was taken
 * over commits nothing. Unless every outcome is `done`, nothing is committed.
 * @param watch reports a long run that renews no lease; see `notingOpenRuns`
 */
export function createTransactionalRun<Transaction>(
  { system, consumer, meter, options }: LayerParts & Pick<DedupParts, 'options'>,
  executor: Executor,
  transactions: HandlerTransactions<Transaction>,
  watch?: (job: Job) => () => void,
): RunJobs {
  const { rowLocks } = transactions;
  const { storeTimeoutMs, ttlSeconds } = readOptions(dedupOptions, options);
  const keepMs = ttlSeconds * 1_000;

  /**
   * @param renews whether the leases stay valid while the handler runs, through renewals or row
   * locks; otherwise the transaction reads their records
   */
  const transactOnce = async (
    jobs: Jobs<KeyJob>,
    slot: Slot,
    renews: boolean,
  ): Promise<Outcome[] | 'contended' | 'lost'> => {
    const locks = new Map<KeyJob, LeaseLock<DedupRecord>>();
    const sent = new Map<KeyJob, DedupRecord>();
    const moves: CursorMove[] = [];
    let outcomes: Outcome[] | undefined;
    let hasStarted = false;
    let isSent = false;
    let working: Promise<unknown> | undefined;
    const streams = [
      ...new Map(jobs.map(({ turn }) => [turn?.batch?.line, turn])).values(),
    ].flatMap((turn) => (turn?.batch ? { gate: turn.batch, lease: turn.hold.lease } : []));
    const leases = {
      records: jobs.flatMap(({ lease }) => lease ?? []),
      cursors: streams.map(({ lease }) => lease),
    };

    const lockAll = async (): Promise<boolean> => {
      for (const job of jobs) {
        const lock = await job.lease?.lock();
        if (lock) locks.set(job, lock);
        else if (job.lease) return false;
      }
      return true;
    };

    const work: HandlerWork<Transaction> = async (markers, transaction) => {
      for (const [index, job] of renews ? [] : jobs.entries()) {
        const [marker, lock] = [markers[index], locks.get(job)];
        const isOwnClaim =
          marker?.record.state === 'running' && marker.record.runId === lock?.record.runId;
        if (!lock || isOwnClaim || (marker?.version ?? 'absent') === lock.version) continue;
        job.found = marker;
        return undefined;
      }
      hasStarted = true;
      const watched = rowLocks && watch ? jobs.map(watch) : [];
      try {
        outcomes = await executor.run(jobs, slot, transaction);
      } finally {
        for (const unwatch of watched) unwatch();
      }
      if (outcomes.some(({ kind }) => kind !== 'done') || (renews && !(await lockAll())))
        return undefined;
      for (const { gate } of streams) {
        const move = await gate.moveCursor();
        if (!move) return undefined;
        moves.push(move);
      }
      // Protection: a batch commits with its dedup records.
      const records = jobs.flatMap((job, index) => {
        const [lock, outcome] = [locks.get(job), outcomes?.[index]];
        if (!lock || !outcome) return [];
        const record: DedupRecord = {
          ...lock.record,
          state: 'done',
          result: job.resultOf(outcome),
        };
        sent.set(job, record);
        // Protection: a transaction commits only if it still holds its key.
        return {
          documentId: job.documentId,
          record,
          keepMs,
          ...(renews && { expected: lock.version }),
        };
      });
      isSent = true;
      return { records, cursors: moves.map(({ write }) => write) };
    };

    const ids = renews ? [] : jobs.map(({ documentId }) => documentId);
    const tracked: HandlerWork<Transaction> = (...given) => {
      const running = work(...given);
      working = running.catch(() => {});
      return running;
    };
    const transact = (lock?: LockRecords) =>
      timedTransaction(
        system.clock,
        storeTimeoutMs,
        (timed: HandlerWork<Transaction>) => transactions.transact(ids, timed, keepMs, lock, slot),
        tracked,
        transactions,
      ).catch((error: unknown) => ({ error }));
    if (rowLocks && streams.length > 0)
      await Promise.all(streams.map(({ gate }) => gate.readAhead()));
    const answer = rowLocks
      ? await withRowLocks(leases, transact)
      : renews || (await lockAll())
        ? await transact()
        : 'nothing';
    if (rowLocks && answer === 'contended' && !hasStarted)
      return (await areStillHeld(leases)) ? answer : 'lost';
    const timedOut = outcomes?.[0]?.isAbandoned ? outcomes : undefined;
    // The database may end a transaction while its handler runs.
    if (typeof answer === 'object')
      slot.abandon?.(new Error('the transaction has ended', { cause: answer.error }));
    await working;

    const isCommitted = answer === 'committed';
    if (isCommitted) slot.release();
    const readsOnRetry = answer === 'contended' && !renews && moves.length === 0;
    // During an outage the read also holds the delivery back, which would otherwise be redelivered
    // at once.
    const readsBack = (isSent && !readsOnRetry) || typeof answer === 'object';
    if (!readsBack) for (const one of [...locks.values(), ...moves]) one.release();
    const settling = readsBack
      ? [
          ...[...locks].map(([job, lock]) =>
            lock.settle(sent.get(job) ?? lock.record, isCommitted),
          ),
          ...moves.map((move) => move.settle(isCommitted)),
        ]
      : [];
    const settled = await Promise.allSettled(settling);
    const states = settled.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
    if (outcomes && (isCommitted || states.includes('applied'))) return outcomes;
    for (const one of settled) if (one.status === 'rejected') throw one.reason;
    if (timedOut) return timedOut;
    if (states.includes('lost')) return 'lost';
    // A late renewal fails the commit, through no fault of the handler.
    if (answer === 'contended' || states.includes('changed')) return 'contended';
    if (typeof answer !== 'object')
      return outcomes?.some(({ kind }) => kind !== 'done') ? outcomes : 'lost';
    if (!hasStarted) throw answer.error;
    return executor.commitFailed(jobs, answer.error);
  };

  const run = async (jobs: Jobs<KeyJob>) => {
    const slot = await executor.acquire(holdsOf(jobs), jobs.length === 1);
    if ('kind' in slot) return jobs.map(() => slot);
    const unfinished = (reason: 'inProgress' | 'leaseLost') =>
      jobs.map(() => ({ ...outcomeOf(nack(reason, 1_000)), needsSplit: jobs.length > 1 }));
    try {
      let renews = transactions.allowsRenewals === true;
      const result = await executor.repeatOnConflict(slot, async () => {
        const before = jobs.map(({ lease }) => lease?.record());
        const result = await transactOnce(jobs, slot, renews);
        // The renewal itself may be the conflict.
        if (result === 'contended' && !rowLocks)
          renews &&= jobs.every(({ lease }, index) => lease?.record() === before[index]);
        return result;
      });
      if (result === 'lost') jobs[0].isOutdated = true;
      if (result !== 'contended') return result === 'lost' ? unfinished('leaseLost') : result;
      meter?.record('ptk.dedup.in_progress', { consumer });
      return unfinished('inProgress');
    } finally {
      slot.release();
    }
  };
  return Object.assign(run, { rowLocks });
}
