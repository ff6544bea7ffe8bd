import { ack, nack } from '../core/delivery.ts';
import { createDenials, isHeld, lacksRole } from '../core/denials.ts';
import { textOf } from '../core/errors.ts';
import type { Stored } from '../core/ports.ts';
import { isReadable, settledGet } from '../core/records.ts';
import { requestTimeLimit, waitAtMost, withStoreClock, withStoreTimeouts } from '../core/time.ts';
import type { DueSource, Scope } from '../execution/scheduling/due-source.ts';
import {
  type Alarm,
  type Claimed,
  createLeasedRunner,
  type Run,
  type RunEnd,
} from '../execution/scheduling/leased-runner.ts';
import type { Roster } from '../execution/scheduling/roster.ts';
import { createLimiter } from '../outbox/limiter.ts';
import { isActive } from './decide.ts';
import { releaseTimeOf } from './decide-due.ts';
import type { Released } from './dispatch.ts';
import { createDueEntries, type WaitingEntries } from './due-entries.ts';
import type { DelayServices } from './entries.ts';
import type { DelayRecord } from './ledger.ts';

type LedgerSourceParts = Pick<DelayServices, 'ledger' | 'payloads' | 'system' | 'log'> & {
  readonly waiting: WaitingEntries;
  readonly storeTimeoutMs: number;
  /** @returns the rest of the release; `undefined` if the entry has changed since it was read */
  claim(stored: Stored<DelayRecord>): Promise<(() => Promise<Released>) | undefined>;
  readonly alarm: Alarm | undefined;
  readonly roster: Roster;
};

export type LedgerSource = DueSource &
  Required<Pick<DueSource, 'nextDueAtMs'>> & {
    /** Call it for each entry that this process writes. */
    written(record: DelayRecord): void;
  };

const stopMs = 3_000;
/** A claim that takes longer may be waiting for a transaction that has locked its entry. */
const stallMs = 250;
/** The first claim for a topic may have to open connections, and should stay alone meanwhile. */
const trialStallMs = 2_000;
/** As many as share one statement. */
const releasesAtOnce = 100;

/** Releases the entries that are due, whether or not they have a task (protocol 5.8). */
export function createLedgerSource(parts: LedgerSourceParts): LedgerSource {
  const { ledger, storeTimeoutMs, alarm, roster, log } = parts;
  const system = withStoreClock(parts.waiting, parts.system);
  const { clock } = system;
  const denials = createDenials(clock);
  const stalled = new Set<string>();
  const entries = createDueEntries(
    withStoreTimeouts(parts.waiting, clock, storeTimeoutMs),
    denials,
    clock,
    stalled,
  );
  let wasAnyDenied = false;
  let hasTimers = false;
  /** The first release to each topic, which shows whether this process may publish there. */
  const trials = new Map<string, Promise<void>>();

  /** @returns the end of a run that has failed */
  const failed = ({ id, target }: DelayRecord, error: unknown): RunEnd => {
    const reason = textOf(error);
    if (!lacksRole(error)) {
      log.warn({ delayId: id, reason }, 'not released');
      return { verdict: nack('failed'), hasFailed: true };
    }
    wasAnyDenied = true;
    trials.delete(target);
    if (denials.add(target) && !isHeld(error))
      log.warn(
        { topic: target, reason },
        'this account may not publish to a topic, and leaves its delayed messages to other processes; if this service uses the topic, grant roles/pubsub.publisher on it',
      );
    return { verdict: nack('failed') };
  };

  /** Leaves a stalled claim to its run, because a pass waits for all its claims. */
  const claimInTime = async (key: string, stored: Stored<DelayRecord>, endTrial?: () => void) => {
    const claiming = parts.claim(stored);
    const inTime = await waitAtMost(
      clock,
      endTrial ? trialStallMs : stallMs,
      claiming.then(Boolean, Boolean),
    );
    if (inTime !== undefined) return claiming;
    stalled.add(key);
    endTrial?.();
    return async (): Promise<Released> =>
      (await claiming.finally(() => stalled.delete(key)))?.() ?? { kind: 'ended' };
  };

  const claim = async (key: string, run: Run): Promise<Claimed> => {
    const stored = await settledGet({ ...parts, store: ledger }, key);
    if (!stored || !isReadable(stored.record) || !isActive(stored.record)) return false;
    const { record, writtenAtMs, nowMs } = stored;
    // Protection: an entry is released only when it is due by the store's clock.
    if (releaseTimeOf({ ...record, writtenAtMs }) > nowMs) return false;
    const { target } = record;
    const trial = Promise.withResolvers<void>();
    const first = trials.getOrInsert(target, trial.promise);
    // A denial comes quickly, and a pass must not wait for a topic that does not respond.
    if (first !== trial.promise) await waitAtMost(clock, trialStallMs, first);
    const ended = (end: RunEnd) => {
      trial.resolve();
      return end;
    };
    const endTrial = () => {
      if (first === trial.promise) trials.delete(target);
      trial.resolve();
    };
    try {
      const release =
        !run.scope.mayBegin() || denials.has(target)
          ? undefined
          : await claimInTime(key, stored, first === trial.promise ? endTrial : undefined);
      if (release)
        return () =>
          release()
            .then(
              ({ kind }) => ({ verdict: ack(kind === 'published' ? 'processed' : 'skipped') }),
              (error: unknown) => failed(record, error),
            )
            .then(ended);
    } catch (error) {
      if (isHeld(error)) return async () => ended(failed(record, error));
      endTrial();
      throw error;
    }
    endTrial();
    return true;
  };

  const limited = createLimiter(clock, releasesAtOnce, Number.POSITIVE_INFINITY);
  const scope: Scope = {
    signal: new AbortController().signal,
    inPlace: async (work) => void (await limited(work)),
    mayBegin: () => hasTimers,
  };
  const { source, ended, expect } = createLeasedRunner(
    {
      ...entries,
      // Not the duty of 0.7.0, whose owner would release only the entries that have a stored task.
      name: 'the release of due messages',
      system,
      log,
      payloads: parts.payloads,
      claim,
      async handOver() {},
      countOf: ({ verdict }) =>
        verdict?.kind === 'nack' ? 'failed' : verdict?.reason === 'processed' ? 'done' : undefined,
    },
    {
      inRequest: (pass) => pass({ ...scope, mayBegin: requestTimeLimit(clock) }),
      timers: { alarm, scope, sharing: { roster, group: [], isRestricted: () => wasAnyDenied } },
    },
  );

  return {
    ...source,
    counts: 'published',
    runDue() {
      entries.refresh();
      return source.runDue();
    },
    start() {
      hasTimers = true;
      const running = source.start();
      return {
        async stop() {
          hasTimers = false;
          await running.stop();
          await waitAtMost(clock, stopMs, ended());
        },
      };
    },
    written(record) {
      if (!isActive(record) || record.runId !== '') return;
      const atMs = releaseTimeOf({ ...record, writtenAtMs: clock.nowMs() });
      entries.expect(record, atMs);
      // With an alarm, the watch reports every entry.
      if (hasTimers && !alarm) expect(atMs);
    },
  };
}
