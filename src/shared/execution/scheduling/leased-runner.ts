import type { Verdict } from '../../core/delivery.ts';
import { textOf } from '../../core/errors.ts';
import { type ClaimedRecord, Lease, type Leased } from '../../core/lease.ts';
import { logFailure } from '../../core/log-failure.ts';
import type { Log, PayloadStore, RecordStore } from '../../core/ports.ts';
import type { StoreParts } from '../../core/records.ts';
import { requestTimeLimit, turnMs } from '../../core/time.ts';
import type { BodyMemory, MessageNeeds } from '../body-memory.ts';
import { createBodyLimit } from './body-limit.ts';
import { lostReportMs, standbyTimes } from './decide-duty.ts';
import type { DueSource, Scope } from './due-source.ts';
import { createDuty, type Sharing } from './duty.ts';
import { createHelpingPass } from './helping-pass.ts';
import { type LimitDelay, limitImmediateRetries } from './immediate-retries.ts';
import { createRequestPass } from './request-pass.ts';
import { createRoomWaits } from './room-waits.ts';
import type { DueTimes } from './standby-checks.ts';
import { type DueWork, startDueWork } from './timer-driver.ts';

/** `isNext`: the record before it in its queue has ended, so it need not be due. */
export type Run = {
  readonly scope: Scope;
  readonly payloads: PayloadStore;
  readonly limitDelay: LimitDelay;
  readonly isNext: boolean;
  /** If this is false, `claim` must return false. It is called again once there is room. */
  hasRoomFor(needs: MessageNeeds): boolean;
};

/** What follows a run: the record's next due time, or the next record of its queue. */
export type RunEnd = {
  readonly verdict?: Verdict;
  readonly dueAtMs?: number;
  readonly next?: string | undefined;
  /** The record stays for another attempt, which may succeed in another process. */
  readonly hasFailed?: boolean;
};

/**
 * The work for a record that this process has claimed; or, if there is none, whether the record was
 * changed.
 */
export type Claimed = (() => Promise<RunEnd>) | boolean;

/** Stored records that each run under a lease. */
export type LeasedRecords = DueTimes & {
  readonly payloads: PayloadStore;
  readonly memory?: BodyMemory | undefined;
  /** @param fromMs records that were due earlier may be skipped */
  due(limit: number, fromMs?: number): Promise<readonly string[]>;
  claim(id: string, run: Run): Promise<Claimed>;
  /** Makes the next record of a queue due, for any process to run. */
  handOver(id: string): Promise<void>;
  /** By default every run counts as done. */
  countOf?(end: RunEnd): 'done' | 'failed' | undefined;
};

/** A timer on an emulator's clock, which may jump. @returns a function that cancels the timer */
export type Alarm = (dueAtMs: number, run: () => Promise<unknown>) => () => void;

type Timers = {
  readonly scope: Scope;
  readonly alarm: Alarm | undefined;
  /** Ignored with an `alarm`: a standby would not notice that an emulator's clock has jumped. */
  readonly sharing: Sharing;
};

export type Driver = {
  inRequest<T>(pass: (scope: Scope) => Promise<T>): Promise<T>;
  /** Absent if work runs only within requests. */
  readonly timers?: Timers | undefined;
  /** Schedules a request for this time. */
  wake?(dueAtMs: number): Promise<void>;
};

export type LeasedRunner = ReturnType<typeof createLeasedRunner>;

const pageSize = 100;
/**
 * For how long after a wake-up queries start at the reported due time. During a backlog, this bounds
 * the wait of a record that is stored with an earlier time.
 */
const lowerBoundMs = 10_000;
/** How far the estimate of the store's clock may lag. */
export const clockLagMs = 1_000;

/**
 * Each renewal moves the due time, so other processes look again only when the lease may have
 * expired.
 */
export function leaseOf<R extends Leased>(
  parts: StoreParts<R> & { readonly log: Log },
  claimed: ClaimedRecord<R>,
): Lease<R> {
  const moved = (next: R) =>
    next.runId === ''
      ? next
      : { ...next, dueAtMs: Math.ceil(parts.system.clock.nowMs() + next.leaseMs) };
  const store: RecordStore<R> = {
    get: (id) => parts.store.get(id),
    put: (id, next, ...rest) => parts.store.put(id, moved(next), ...rest),
  };
  return new Lease({ ...parts, store }, parts.log, claimed);
}

/** Whether a pause or close kept the handler from starting. */
export const isRefusal = ({ reason }: Verdict, scope: Scope): boolean =>
  reason === 'inProgress' && !scope.mayBegin();

/** A run that waits for a slot keeps no room for bodies, because the slot's holder may wait for it. */
function releasingOnYield(scope: Scope, release: () => void): Scope {
  const { slotSharing } = scope;
  if (!slotSharing) return scope;
  const releaseAndYield = () => {
    release();
    return slotSharing.yield();
  };
  return { ...scope, slotSharing: { ...slotSharing, yield: releaseAndYield } };
}

/**
 * Runs due records, each in a concurrency slot, on timers or within requests. Buffers one page of
 * ids.
 */
export function createLeasedRunner(records: LeasedRecords, { inRequest, timers, wake }: Driver) {
  const { name, log, isWatchPolled, countOf = () => 'done' } = records;
  const { clock } = records.system;
  const bodies = createBodyLimit(records.payloads);
  const roomWaits = createRoomWaits<Omit<Run, 'hasRoomFor'>, Claimed>(records);
  const limitDelay = limitImmediateRetries(log);
  const inFlight = new Set<Promise<unknown>>();
  const onStop = new Set<(none: []) => void>();
  let hasTimers = false;
  let duty: ReturnType<typeof createDuty> | undefined;
  let armed: { readonly dueAtMs: number; cancel(): void } | undefined;

  /**
   * Runs a record and the rest of its queue in the caller's slot. A long queue takes turns with other
   * work, and is handed over at the time limit.
   */
  const run = async (
    first: string,
    scope: Scope,
    counts = { done: 0, failed: 0 },
    onClaim?: (claimed: Claimed) => void,
  ) => {
    const hasTime = requestTimeLimit(clock);
    let turnEndsAtMs = clock.monotonicMs() + turnMs;
    for (let id: string | undefined = first; id !== undefined;) {
      if (clock.monotonicMs() >= turnEndsAtMs && scope.slotSharing?.isWanted()) {
        if (!(await scope.slotSharing.yield())) return records.handOver(id);
        turnEndsAtMs = clock.monotonicMs() + turnMs;
      }
      if (!scope.mayBegin() || !hasTime()) return records.handOver(id);
      const { payloads, release } = bodies.share();
      const isNext: boolean = id !== first;
      const hold = records.memory?.hold();
      const parts = { scope: releasingOnYield(scope, release), payloads, limitDelay, isNext };
      let end: RunEnd;
      // A claim that only moves a record may load its body too.
      try {
        const claimed = await roomWaits.claim(id, parts, hold, () => {
          onClaim?.(true);
          passLater();
        });
        onClaim?.(claimed ?? false);
        if (claimed === undefined) return isNext || !onClaim ? records.handOver(id) : relist(id);
        if (typeof claimed === 'boolean') return;
        end = await claimed();
      } finally {
        release();
        hold?.release();
      }
      scope.slotSharing?.endRetry();
      duty?.ran(id, end.hasFailed === true);
      const count = countOf(end);
      if (count) counts[count] += 1;
      if (end.dueAtMs !== undefined) await (wake ?? expect)(end.dueAtMs);
      id = end.next;
    }
  };

  const begin = (
    id: string,
    scope: Scope,
    counts = { done: 0, failed: 0 },
    inPlace = scope.inPlace,
  ) => {
    const { promise: claimed, resolve } = Promise.withResolvers<Claimed>();
    const ended: Promise<void> = inPlace(
      async (slotSharing) =>
        scope.mayBegin() && run(id, { ...scope, slotSharing }, counts, resolve),
    )
      .catch((error: unknown) => {
        counts.failed += 1;
        log.warn({ id, reason: textOf(error) }, 'retry interrupted; it will be restarted');
      })
      .finally(() => {
        inFlight.delete(ended);
        resolve(false);
      });
    inFlight.add(ended);
    return { claimed, isChanged: claimed.then((result) => result !== false), ended };
  };

  /** A record that a pass has listed is due already, but the store does not report it again. */
  const relist = (id: string): undefined => void (timers && hasTimers && begin(id, timers.scope));

  const runDue = createRequestPass({
    records: { ...records, due: roomWaits.due },
    begin,
    inRequest,
  });

  /** Hung handlers may never free a slot. */
  const unlessStopped = (work: Iterable<Promise<unknown>>): Promise<unknown[]> => {
    const { promise, resolve } = Promise.withResolvers<unknown[]>();
    if (!hasTimers) resolve([]);
    onStop.add(resolve);
    void Promise.all(work).then(resolve);
    return promise.finally(() => onStop.delete(resolve));
  };

  /**
   * Waits only for the claims, so a slow handler delays no other record. Concurrent callers share a
   * pass.
   */
  let passing: Promise<boolean> | undefined;
  const pass = (fromMs?: number) =>
    (passing ??= roomWaits
      .due(pageSize, fromMs)
      .then(async (ids) => {
        if (ids.length > 0) duty?.busy();
        const changes = await unlessStopped(
          timers && hasTimers ? ids.map((id) => begin(id, timers.scope).isChanged) : [],
        );
        const isChanged = changes.includes(true);
        if (ids.length < pageSize || !isChanged) duty?.caughtUp();
        return isChanged;
      })
      .finally(() => (passing = undefined)));

  /** The store reports only its earliest due time, so a record that waits hides the later ones. */
  let cancelPass: (() => void) | undefined;
  const passLater = (): void => {
    if (!hasTimers || !roomWaits.isAnyWaiting()) return;
    cancelPass ??= clock.after(standbyTimes.sweepEveryMs, () => {
      cancelPass = undefined;
      pass().catch(logFailure(log, 'warn', `pass of ${name} failed`));
      passLater();
    });
  };

  const settle = async (): Promise<boolean> => {
    if (!hasTimers) await runDue();
    while (hasTimers) {
      const dueAtMs = await records.nextDueAtMs();
      const isShared = passing !== undefined;
      const hasStarted =
        dueAtMs !== undefined &&
        dueAtMs <= clock.nowMs() + clockLagMs &&
        ((await pass()) || isShared);
      setAlarm(dueAtMs);
      if (!hasStarted && inFlight.size === 0) break;
      await unlessStopped(inFlight);
    }
    return false;
  };

  /** This process has stored a record. */
  const expect = (dueAtMs: number): void => (duty ? duty.expect(dueAtMs) : setAlarm(dueAtMs));

  const setAlarm = (dueAtMs = 0): void => {
    if (
      !timers?.alarm ||
      !hasTimers ||
      dueAtMs <= clock.nowMs() ||
      (armed && armed.dueAtMs <= dueAtMs)
    )
      return;
    armed?.cancel();
    const ring = () => {
      armed = undefined;
      return settle().catch(logFailure(log, 'warn', `pass of ${name} failed`));
    };
    armed = { dueAtMs, cancel: timers.alarm(dueAtMs, ring) };
  };

  /** The earliest due time in the last report, and when the first pass after it began. */
  let reported: { readonly dueAtMs?: number | undefined; passAtMs?: number } = {};

  const watch: DueWork['watch'] = (fromMs, onNext, onError) => {
    reported = {};
    const report = (dueAtMs: number | undefined) => {
      reported = { dueAtMs };
      setAlarm(dueAtMs);
      onNext(dueAtMs);
    };
    return records.watch(fromMs, report, onError);
  };

  const passOnTimer = (): Promise<boolean> => {
    const { dueAtMs } = reported;
    if (dueAtMs === undefined || dueAtMs > clock.nowMs() + clockLagMs) return pass();
    reported.passAtMs ??= clock.monotonicMs();
    return pass(clock.monotonicMs() - reported.passAtMs < lowerBoundMs ? dueAtMs : undefined);
  };

  const startOwning = () => {
    reported = {};
    return startDueWork({
      name,
      pass: passOnTimer,
      watch,
      isWatchExact: true,
      isWatchPolled,
      pollMs: () => lostReportMs,
      clock,
      log,
    });
  };

  const dutyOf = ({ scope, sharing }: Timers) => {
    const help = createHelpingPass({
      scope,
      clock,
      pageSize,
      due: async (limit) => (hasTimers ? roomWaits.due(limit) : []),
      async begin(id, inPlace) {
        const claimed = await begin(id, scope, undefined, inPlace).claimed;
        return { isWon: typeof claimed === 'function', isChanged: claimed !== false };
      },
    });
    return createDuty(records, sharing, { mayBegin: scope.mayBegin, startOwning, help });
  };

  const start = () => {
    hasTimers = timers !== undefined;
    duty = timers && !timers.alarm ? dutyOf(timers) : undefined;
    duty?.update();
    const work = duty ?? (timers && startOwning());
    return {
      async stop() {
        hasTimers = false;
        bodies.close();
        cancelPass?.();
        cancelPass = undefined;
        armed?.cancel();
        armed = undefined;
        for (const resolve of onStop) resolve([]);
        await work?.stop();
      },
    };
  };

  const source = {
    counts: 'retries',
    runDue,
    nextDueAtMs: records.nextDueAtMs,
    start,
    settle,
  } satisfies DueSource;
  return { source, run, begin, expect, ended: () => Promise.all(inFlight) };
}
