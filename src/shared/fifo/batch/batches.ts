import { bisect, halfOf } from '../../core/bisect.ts';
import { type LayerParts, verdictOfError } from '../../core/delivery.ts';
import { textOf } from '../../core/errors.ts';
import type { RunJobs } from '../../dedup/commit.ts';
import type { BatchOrderGate, KeyJob, Line, Strategy } from '../../dedup/strategy.ts';
import { hasSuspect } from '../../execution/admission.ts';
import { createBusyStreams } from '../../execution/busy-streams.ts';
import { notStarted, outcomeOf } from '../../execution/decide.ts';
import type { Executor } from '../../execution/executor.ts';
import type { Outcome } from '../../execution/job.ts';
import { createCollector } from './collector.ts';
import { batchWaitMs, entriesSharingTransaction, headsOf } from './decide.ts';
import type { BatchLimits } from './options.ts';

/** A message that is claimed or runs in a unit, and that waits for its outcome. */
type Entry = {
  readonly job: KeyJob;
  readonly line: Line | undefined;
  readonly isRetry: boolean;
  readonly maxBatch: number | undefined;
  isAlone: boolean;
  isEnded: boolean;
  /**
   * Known from a transaction that was rolled back. It waits for the earlier messages of its stream.
   */
  outcome: Outcome | undefined;
  /** Resolves once it is known whether the message's stream continues. */
  end(outcome: Outcome): Promise<void> | void;
};

type Gate = Pick<BatchOrderGate, 'line' | 'onJoined'> & Partial<BatchOrderGate>;

export type Batches = ReturnType<typeof createBatches>;

/**
 * Ends the entries of a call. A success that follows an unsuccessful message of its stream stands
 * only if the stream passes that message. Otherwise it runs again after it.
 */
function endInOrder(results: readonly { readonly entry: Entry; readonly outcome: Outcome }[]) {
  const decided = new Map<Line | undefined, Promise<void> | void>();
  return Promise.all(
    results.map(({ entry: { line, end }, outcome }) => {
      const earlier = line && decided.get(line);
      if (outcome.kind !== 'done') return decided.set(line, end(outcome)).get(line);
      return earlier
        ? earlier.then(() => end(line.isStopped ? notStarted : outcome))
        : end(outcome);
    }),
  );
}

/** A unit has one try. Its messages come back with claims, and with what the call has shown. */
function leaveUnit(entries: readonly Entry[], ofAll: Outcome): void {
  for (const { job, isAlone, outcome, end } of entries)
    if (job.unit) void end(outcome ?? (isAlone ? { ...notStarted, maxBatch: 1 } : ofAll));
}

/**
 * Collects claimed messages into batches. A batch that fails is split, down to single messages:
 * only these can fail. Each message records its own outcome, as it does without batches.
 * @param inTransaction replaces the direct call of the executor
 */
export function createBatches(
  { consumer, system, log }: LayerParts,
  limits: BatchLimits,
  executor: Executor,
  inTransaction?: RunJobs,
) {
  const isLeft = (entry: Entry): boolean => {
    if (entry.isEnded) return false;
    // Protection: a split batch does not continue a stream after a failure.
    if (!entry.line?.isStopped && !entry.job.isAborted()) return true;
    if (entry.line) entry.line.isStopped = true;
    void entry.end(notStarted);
    return false;
  };

  /** Makes one call. Entries that it does not end must run again. */
  const call = async (first: Entry, ...rest: readonly Entry[]): Promise<'done' | 'split'> => {
    const entries = [first, ...rest];
    const jobs = [first.job, ...rest.map(({ job }) => job)] as const;
    const outcomes = await (inTransaction ?? executor.execute)(jobs).catch((error: unknown) => {
      log.warn(
        { consumer, messages: jobs.length, reason: textOf(error) },
        'batch not committed; its messages are nacked',
      );
      return jobs.map(() => outcomeOf(verdictOfError(error)));
    });
    if (outcomes[0]?.isMissed) {
      leaveUnit(entries, outcomes[0]);
      return 'done';
    }
    // Protection: a batch that fails is split.
    if (outcomes[0]?.needsSplit) {
      executor.report(outcomes[0], 'retry', jobs);
      leaveUnit(entries, { ...notStarted, maxBatch: halfOf(jobs) });
      return 'split';
    }
    const results = entries.map((entry, index) => ({
      line: entry.line,
      isAlone: entry.isAlone,
      entry,
      outcome: outcomes[index] ?? notStarted,
    }));
    const unsuccessful = results.filter(({ outcome }) => outcome.kind !== 'done');
    const isInterrupted = outcomes.every((outcome) => outcome.isInterrupted);
    if (inTransaction && rest.length > 0 && unsuccessful.length > 0 && !isInterrupted) {
      // A failure or dead letter is confirmed alone, because the rolled-back work of another
      // message may have caused it.
      for (const { entry, outcome } of headsOf(unsuccessful)) {
        entry.isAlone = true;
        if (outcome.kind === 'deferred' || outcome.isInterrupted) entry.outcome = outcome;
      }
      leaveUnit(entries, { ...notStarted, maxBatch: limits.size });
      return 'done';
    }
    await endInOrder(results);
    return 'done';
  };

  const handle = async (entries: readonly Entry[]): Promise<'done' | 'split'> => {
    for (let left = entries.filter(isLeft); left.length > 0; left = left.filter(isLeft)) {
      const sharing = entriesSharingTransaction(left);
      // External effects must not run again because an earlier message of their stream does.
      const [first, ...rest] = sharing[0]?.job.hasExternalEffects ? headsOf(sharing) : sharing;
      if (first && (await call(first, ...rest)) === 'split') return 'split';
      const heads = first ? [] : headsOf(left);
      await Promise.all(heads.map(({ outcome, end }) => outcome && end(outcome)));
      for (const entry of heads) if (isLeft(entry)) await call(entry);
    }
    return 'done';
  };

  const capacity = Math.min(limits.concurrency, executor.pool?.capacity ?? limits.concurrency);
  const collector = createCollector<Entry>({ ...limits, capacity }, system.clock, async (batch) => {
    for (const { line } of batch) void line?.close();
    const taking = batch[0]?.isRetry ? executor.takeRetryShare?.() : undefined;
    // After a pause or close there is no share, and the executor refuses the call.
    const endRetry = taking && (await taking);
    await bisect(batch, handle).finally(endRetry);
  });
  const nackAll = (entries: readonly Entry[]) => {
    for (const entry of entries) void entry.end(entry.outcome ?? notStarted);
  };

  const stop = (line: Line) => {
    line.isStopped = true;
    nackAll(collector.withdraw(line));
  };

  /** Ends the wait of a delivery that may wait no longer: its batch starts, or the message leaves. */
  const startOrWithdraw = (entry: Entry) => {
    const { line } = entry;
    if (collector.isWaiting(entry)) collector.hurry(line ?? entry);
    if (!collector.isWaiting(entry)) return;
    if (line) stop(line);
    else nackAll(collector.withdraw(entry));
  };

  const strategy: Strategy = {
    commitsRecord: inTransaction !== undefined,
    rowLocks: inTransaction?.rowLocks,
    onClaim: collector.expect,
    async run(job) {
      const { unit, afterUnit } = job;
      const gate: Gate | undefined = job.turn?.batch ?? unit?.place;
      const known = afterUnit?.job && afterUnit;
      // Protection: a suspect does not join a batch.
      const isSuspect = hasSuspect(job.holds);
      // Protection: a batch has the messages of a stream in order.
      await gate?.earlier;
      // A suspect is validated in isolation, because its validation may be what crashes.
      const refusal = isSuspect || gate?.line.isStopped ? undefined : await executor.prepare(job);
      if (gate?.line.isStopped || executor.isStopped()) return known ?? notStarted;
      if (refusal) return refusal;
      // Only the suspect that has the turn is queued, so that no batch waits behind the others.
      const endTurn = isSuspect ? executor.takeSuspectTurn(job.holds) : undefined;
      if (typeof endTurn === 'object') return endTurn;
      const isRetry = (job.context.attempt ?? 1) > 1;
      const { promise, resolve } = Promise.withResolvers<Outcome>();
      const entry: Entry = {
        job,
        line: gate?.line,
        isRetry,
        maxBatch: afterUnit?.maxBatch,
        isAlone: isSuspect || isRetry || known !== undefined || afterUnit?.maxBatch === 1,
        outcome: known,
        isEnded: false,
        end(outcome) {
          entry.isEnded = true;
          if (unit && gate && outcome.kind !== 'done') stop(gate.line);
          cancelLimit?.();
          endTurn?.();
          resolve(outcome);
          return outcome.kind === 'done' ? undefined : gate?.decided;
        },
      };
      const { maxWaitMs } = job.context;
      const cancelLimit =
        maxWaitMs === undefined
          ? undefined
          : system.clock.after(maxWaitMs, () => startOrWithdraw(entry));
      // A message that comes back from a failed call has already waited.
      const waitMs = afterUnit?.maxBatch || afterUnit?.isMissed ? 0 : limits.waitMs;
      collector.add(entry, batchWaitMs(job.message, waitMs, system.clock.nowMs()));
      gate?.onJoined(isSuspect);
      return promise;
    },
  };
  return {
    size: limits.size,
    waitMs: limits.waitMs,
    busyStreams: createBusyStreams(system.clock, {
      capacity,
      hasWaiters: () => collector.hasWaitingBatch() || executor.pool?.hasWaiters() === true,
    }),
    strategy,
    flush: collector.flush,
    hurry: collector.hurry,
    /** Nacks the messages of a stream that wait for a batch, or those of all. */
    withdraw: (line?: Line): void =>
      nackAll(line ? collector.withdraw(line) : collector.withdrawAll()),
  };
}
