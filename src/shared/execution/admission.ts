import { nackWithWait, ShutdownError, verdictOfError } from '../core/delivery.ts';
import type { Lease, Leased } from '../core/lease.ts';
import type { Clock } from '../core/ports.ts';
import { waitFor } from '../core/wait.ts';
import {
  grantedTicket,
  retryShareOf,
  type Ticket,
  type TicketRequest,
  ticketsOf,
  withRetryPause,
} from './claim-tickets.ts';
import {
  crashesOf,
  decideIsolation,
  inPhase,
  notStarted,
  outcomeOf,
  phaseOfRun,
} from './decide.ts';
import type { Hold, Outcome, Phase, Phased } from './job.ts';
import { createRate } from './rate.ts';
import type { Semaphore } from './semaphore.ts';
import type { SharedRate } from './shared-rate.ts';
import { createSuspectTurns, type SuspectTurn } from './suspects.ts';
import { createTurns, type Turn } from './turns.ts';

/**
 * An isolated run waits this long for other handlers to end, and then keeps them out for as long
 * again.
 */
const exclusiveMs = 10_000;
/** A claim that has not asked for its connection by then was probably a duplicate. */
const reservationMs = 1_000;
/** With a shared rate, a transaction or a recorded start may begin this long before its call. */
const sharedLeadMs = 250;

type IsolatedRun = {
  readonly waiters: Set<() => void>;
  onIdle?: () => void;
  /** Asks the run to let other handlers in. Absent if its isolation is required. */
  giveWay?: (() => void) | undefined;
};

/** What the consumers of one process share, because any of their handlers can crash it. */
export interface CrashIsolation {
  /** Lets the suspects of a crash run one at a time. */
  readonly takeSuspectTurn: (owner: object, clock: Clock) => SuspectTurn;
  /** The permits in use. */
  permits: number;
  /** Set during an isolated run. */
  exclusive: IsolatedRun | undefined;
}

export function createIsolation(): CrashIsolation {
  return { takeSuspectTurn: createSuspectTurns(), permits: 0, exclusive: undefined };
}

/**
 * Permission to call the handler, once or repeatedly, until `release`. The delivery already has a
 * concurrency slot from its transport.
 */
export type Permit = {
  /** Set by the executor during a call: stops waiting for the handler. */
  abandon?: ((reason: Error) => void) | undefined;
  /** Set for a batch that `close` itself starts, until its first call. */
  isFinalBatch: boolean;
  /** Set while its transaction counts towards the limit that conflicts impose. */
  turn?: Turn | undefined;
  hasWaitedForTurn: boolean;
  /** Ends the turn of a transaction that has conflicted. */
  conflicted(): void;
  /** Waits for the back-off and the next turn. A pause or a close ends the wait. */
  waitToRepeat(backOffMs: number): Promise<void>;
  release(): void;
};

/** A handler call that has not returned. */
export type RunningCall = {
  readonly messageId: string;
  readonly sinceMs: number;
  isAborted(): boolean;
};

export type Admission = ReturnType<typeof createAdmission>;

/**
 * Decides when the handler of one consumer may start: pause and close, the isolation of suspects,
 * database connections, contention and the rate limit.
 */
export function createAdmission(
  clock: Clock,
  perSecond?: number,
  isolation = createIsolation(),
  shared?: SharedRate,
) {
  const rate = perSecond === undefined ? undefined : createRate(clock, perSecond, shared);
  /**
   * Spaces the writes that record a start, so that their handlers do not wait for the rate
   * afterwards. With a shared rate it also spaces transactions, which would otherwise stay open
   * during the turns of other workers.
   */
  const recordingRate =
    perSecond === undefined ? undefined : createRate(clock, perSecond, shared, sharedLeadMs);
  const refusals = new Set<() => void>();
  const closeListeners: (() => void)[] = [];
  /** For each permit in use, what `close` does if the handler does not stop. */
  const onCloseTimeout = new Map<Permit, () => void>();
  /** Only a consumer with transactions has them. */
  let ownTurns: ReturnType<typeof createTurns> | undefined;
  const turns = () => (ownTurns ??= createTurns(clock));
  let reservedAtMs: number[] = [];
  let state: 'open' | 'paused' | 'flushing' | 'closed' = 'open';
  let cancelCloseTimeout = () => {};

  // Protection: no handler starts after close.
  // Protection: a pause also stops messages that were already received.
  const isStopped = () => state === 'paused' || state === 'closed';

  /** Waits in a queue. @returns false after a pause, a close, an abort or the timeout */
  const waitIn = (
    enter: (grant: () => void) => () => void,
    timeoutMs?: number,
    signal?: AbortSignal,
  ): Promise<boolean> =>
    new Promise((resolve) => {
      let cleanUp = () => {};
      let isOver = false;
      const end = (isGranted: boolean) => {
        isOver = true;
        cleanUp();
        resolve(isGranted);
      };
      const leave = enter(() => end(true));
      if (isOver) return;
      const refuse = () => end(false);
      const cancel = timeoutMs === undefined ? undefined : clock.after(timeoutMs, refuse);
      refusals.add(refuse);
      signal?.addEventListener('abort', refuse);
      cleanUp = () => {
        refusals.delete(refuse);
        signal?.removeEventListener('abort', refuse);
        cancel?.();
        leave();
      };
      if (isStopped() || signal?.aborted) refuse();
    });

  /** @returns a function that ends the retry; `undefined` after a pause, a close or the timeout */
  const takeRetryShare = async (pool: Semaphore, timeoutMs?: number) => {
    const share = retryShareOf(pool);
    if (!(await waitIn((grant) => share.acquire(refusals, grant), timeoutMs))) return undefined;
    return withRetryPause(pool, clock, share.release);
  };

  const waitForTurn = (permit: Permit, isRepeated: boolean) =>
    waitIn((grant) => {
      const leave = turns().acquire((turn) => {
        permit.turn = turn;
        grant();
      }, isRepeated);
      permit.hasWaitedForTurn = permit.turn === undefined;
      return leave;
    });

  const endTurn = (permit: Permit, hasConflicted: boolean) => {
    const { turn } = permit;
    permit.turn = undefined;
    if (turn) turns().end(turn, hasConflicted);
  };

  /**
   * Keeps new handlers out. A required isolation first waits for the running handlers.
   * @param revoke takes the isolation out of the run's records, before the run gives way
   * @returns a function that lets other handlers in again
   */
  const isolate = async (isRequired: boolean, revoke: () => Promise<unknown>) => {
    const run: IsolatedRun = { waiters: new Set() };
    isolation.exclusive = run;
    let cancel = () => {};
    const end = () => {
      cancel();
      if (isolation.exclusive === run) isolation.exclusive = undefined;
      for (const grant of run.waiters) grant();
    };
    if (isRequired) {
      const untilIdle = (onIdle: () => void) => {
        run.onIdle = onIdle;
        return () => {};
      };
      if (isolation.permits > 0) await waitIn(untilIdle, exclusiveMs);
      cancel = clock.after(exclusiveMs, end);
    } else
      run.giveWay = () => {
        run.giveWay = undefined;
        cancel = clock.after(exclusiveMs, end);
        void revoke().then(end);
      };
    return end;
  };

  const waitForIsolatedRun = (run: IsolatedRun) =>
    waitIn((grant) => {
      run.waiters.add(grant);
      run.giveWay?.();
      return () => void run.waiters.delete(grant);
    });

  const occupy = () => {
    isolation.permits += 1;
    return () => --isolation.permits === 0 && isolation.exclusive?.onIdle?.();
  };

  /** @returns a function that ends the turn, or the outcome of a suspect that must come back later */
  const takeSuspectTurn = (holds: readonly Hold[]): (() => void) | Outcome => {
    const turn = isolation.takeSuspectTurn(holds, clock);
    return 'release' in turn ? turn.release : outcomeOf(nackWithWait(waitFor(turn.retryAfterMs)));
  };

  /**
   * Takes everything that a call needs, and adds the matching releases.
   * @returns why the handler must not start, if so
   */
  const take = async (
    holds: readonly Hold[],
    isSingle: boolean,
    pool: Semaphore | undefined,
    releases: (() => void)[],
    takesTurns: Permit | undefined,
  ) => {
    const isSuspect = hasSuspect(holds);
    const isQueued = holds.some(({ phase }) => phase !== undefined);
    // A transaction on a pool locks its records, so their isolation could not be revoked.
    const isAlone = isSingle && !pool && isolation.permits === 0 && !isolation.exclusive;
    const wanted = decideIsolation(holds);
    if (isSuspect) {
      const turn = takeSuspectTurn(holds);
      if (typeof turn !== 'function') return turn;
      releases.push(turn);
    }
    while (isolation.exclusive && holds.some(mayWait))
      if (!(await waitForIsolatedRun(isolation.exclusive))) return notStarted;

    let isIsolated = wanted === 'required' || (wanted === 'whileAlone' && isAlone);
    const recorded: Hold[] = [];
    const revoke = () => {
      isIsolated = false;
      return Promise.all(recorded.map((hold) => hold.changePhase(undefined)));
    };
    if (isIsolated) releases.push(await isolate(wanted === 'required', revoke));
    releases.push(occupy());

    const toRecord = holds.filter((hold) =>
      mustRecordStart(hold, { isIsolated, isSuspect, isSingle }),
    );
    const isSpaced = toRecord.length > 0 || (shared && (pool || takesTurns));
    if (recordingRate && isSpaced && !(await waitIn(recordingRate.acquire))) return notStarted;
    if (pool) {
      if (!isQueued) reservedAtMs.shift();
      if (!(await waitIn((grant) => pool.acquire(refusals, grant)))) return notStarted;
      releases.push(pool.release);
    }
    if (takesTurns && !isQueued) takesTurns.turn = turns().enter();
    else if (takesTurns && !(await waitForTurn(takesTurns, false))) return notStarted;
    const started = phaseAtStart({ isIsolated, isSingle });
    const record = (hold: Hold) => {
      hold.phase = undefined;
      recorded.push(hold);
      // Protection: the start of a handler that had to wait is recorded.
      return hold.recordStart(started);
    };
    if (toRecord.length > 0 && (await Promise.all(toRecord.map(record))).includes(false))
      return notStarted;
    // Protection: a lease is checked again after the wait for a permit.
    for (const { lease } of holds) if (lease.isLost() && !(await lease.regain())) return notStarted;
    return undefined;
  };

  return {
    rate,
    isStopped,
    onClose: (listener: () => void) => void closeListeners.push(listener),
    takeSuspectTurn,
    /**
     * Kept by the executor. An abandoned call stays here until it returns, or until a later call
     * shows that the handler works.
     */
    calls: { running: new Set<RunningCall>(), abandoned: new Set<RunningCall>(), endedCount: 0 },
    /** Writes that record finished calls, and are retried after their messages were nacked. */
    lateWrites: new Set<Promise<unknown>>(),
    /**
     * The phase for a claim that is about to be written; `undefined` if its handler can start at
     * once.
     * @param runsOnce a crash would give the message up, so its record must say exactly whether the
     * handler has started
     */
    phaseOfClaim(
      runsOnce: boolean,
      isBatched: boolean,
      pool: Semaphore | undefined,
    ): Phase | undefined {
      // These are rare, so the write that makes the handler's crash count costs little.
      if (isolation.exclusive || ownTurns?.isLimited()) return 'waiting';
      if (isBatched || rate || (pool && runsOnce)) return runsOnce ? 'waiting' : 'queued';
      if (!pool) return undefined;
      const nowMs = clock.monotonicMs();
      reservedAtMs = reservedAtMs.filter((atMs) => nowMs - atMs < reservationMs);
      if (reservedAtMs.length >= pool.free()) return 'queued';
      reservedAtMs.push(nowMs);
      return undefined;
    },
    takeRetryShare,
    /**
     * Waits until a claim can get a connection soon. A pause, a close or `maxWaitMs` ends the wait
     * without a ticket.
     */
    async takeTicket(
      pool: Semaphore,
      { isRetry, maxWaitMs }: TicketRequest,
    ): Promise<Ticket | undefined> {
      const endRetry = isRetry ? await takeRetryShare(pool, maxWaitMs) : undefined;
      if (isRetry && !endRetry) return undefined;
      if (await waitIn((grant) => ticketsOf(pool).acquire(refusals, grant), maxWaitMs))
        return grantedTicket(pool, clock, endRetry);
      endRetry?.();
      return undefined;
    },
    /** @returns a permit, or the outcome of jobs that get none */
    acquire(
      holds: readonly Hold[],
      isSingle: boolean,
      pool: Semaphore | undefined,
      isTransactional: boolean,
    ): Permit | Outcome | Promise<Permit | Outcome> {
      if (isStopped()) return notStarted;
      const releases: (() => void)[] = [];
      // A database with a pool queues transactions at its row locks.
      const takesTurns = isTransactional && !pool;
      const permit: Permit = {
        isFinalBatch: state === 'flushing',
        hasWaitedForTurn: false,
        conflicted: () => endTurn(permit, true),
        async waitToRepeat(backOffMs) {
          await waitIn(() => () => {}, backOffMs);
          if (takesTurns) await waitForTurn(permit, true);
        },
        release() {
          permit.abandon?.(new Error('the transaction has ended'));
          endTurn(permit, false);
          for (const release of releases.splice(0)) release();
          if (onCloseTimeout.delete(permit) && onCloseTimeout.size === 0) cancelCloseTimeout();
        },
      };
      onCloseTimeout.set(permit, () => {
        if (isTransactional)
          permit.abandon?.(
            new ShutdownError('the subscription has closed, and the handler did not stop'),
          );
        else if (permit.abandon) recordInterruption(holds);
      });
      if (!hasSuspect(holds)) isolation.exclusive?.giveWay?.();
      if (!pool && !shared && holds.every((hold) => !mayWait(hold) && !hold.lease.isLost())) {
        releases.push(occupy());
        if (takesTurns) permit.turn = turns().enter();
        return permit;
      }
      const granted = (refusal: Outcome | undefined) => {
        if (refusal) permit.release();
        return refusal ?? permit;
      };
      return take(holds, isSingle, pool, releases, takesTurns ? permit : undefined).then(
        granted,
        (error: unknown) => granted(outcomeOf(verdictOfError(error))),
      );
    },
    /** Waits for the rate limit, directly before a call. */
    waitForRate: async (signal: AbortSignal): Promise<boolean> =>
      !rate || ((await waitIn(rate.acquire, undefined, signal)) && !signal.aborted),
    setPaused(isPaused: boolean): void {
      if (state !== 'closed') state = isPaused ? 'paused' : 'open';
      if (isPaused) for (const refuse of refusals) refuse();
    },
    /**
     * @param timeoutMs when open transactions are rolled back, and other handlers that still run
     * are recorded as interrupted
     * @param flush starts the batches that are not full
     */
    close(timeoutMs: number, flush?: () => void): void {
      if (state === 'closed') return;
      if (state === 'open' && !rate) state = 'flushing';
      flush?.();
      state = 'closed';
      for (const refuse of refusals) refuse();
      for (const listener of closeListeners) listener();
      if (onCloseTimeout.size === 0) return;
      cancelCloseTimeout = clock.after(timeoutMs, () => {
        for (const giveUp of onCloseTimeout.values()) giveUp();
      });
    },
  };
}

/** How a handler call is about to run. `isSingle`: the call has one message, and is not a batch. */
interface CallMode {
  readonly isIsolated: boolean;
  readonly isSuspect: boolean;
  readonly isSingle: boolean;
}

/** Whether the record must say that the handler has started, so that a crash is counted correctly. */
function mustRecordStart(hold: Hold, { isIsolated, isSuspect, isSingle }: CallMode): boolean {
  if (isIsolated && hold.isLastAttempt) return true;
  if (!hold.phase) return false;
  return hold.phase !== 'queued' || isSuspect || (hold.recordsStart && isSingle);
}

/** The crash of a batch counts for none of its messages, so they can share a batch again. */
function phaseAtStart({ isIsolated, isSingle }: Omit<CallMode, 'isSuspect'>): Phase | undefined {
  if (isIsolated) return 'isolated';
  return isSingle ? undefined : 'queued';
}

/** A first run without a phase is recorded as started, so waiting could cost it an attempt. */
const mayWait = ({ phase, crashes }: Hold): boolean => phase !== undefined || crashes > 0;

export const hasSuspect = (holds: readonly Hold[]): boolean =>
  holds.some(({ phase }) => phase === 'suspect');

/**
 * Keeps the exit that follows from counting as a crash. The handler keeps its leases, because it
 * may still finish.
 */
function recordInterruption(holds: readonly Hold[]): void {
  // The messages of a batch may share the lease of their stream.
  for (const hold of new Map(holds.map((one) => [one.lease, one])).values())
    void hold.changePhase('interrupted');
}

/** The hold of a lease whose record counts the attempts of a job. */
export const holdOn = <R extends Leased & Phased>(
  lease: Lease<R>,
  recordsStart: boolean,
  isLastAttempt: boolean,
): Hold => ({
  lease,
  phase: phaseOfRun(lease.record()),
  crashes: crashesOf(lease.record()),
  recordsStart,
  isLastAttempt,
  changePhase: (phase) => lease.amend((record) => inPhase(record, phase)),
  recordStart: async (phase) => (await lease.write((record) => inPhase(record, phase))) !== 'lost',
});
