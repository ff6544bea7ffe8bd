import { BoundedCache } from '../../core/bounded-cache.ts';
import {
  callWaitMs,
  changeGapMs,
  checkRankOf,
  historyAfter,
  type RankHistory,
  rankOf,
  standbyTimes,
} from './decide-duty.ts';
import type { Roster } from './roster.ts';
import { type DueTimes, startStandbyChecks } from './standby-checks.ts';
import type { RunningWork } from './timer-driver.ts';

/** How a runner shares its records with the same runner in other processes. */
export type Sharing = {
  readonly roster: Roster;
  /** Tells apart runners of the same name that cannot replace each other. */
  readonly group: readonly string[];
  /** Whether this process cannot run some records. It then neither serves nor relies on others. */
  isRestricted?(): boolean;
};

/** `isChanged`: a record was still free when this process read it. */
export type Helped = { readonly won: number; readonly lost: number; readonly isChanged: boolean };

type Runner = {
  mayBegin(): boolean;
  /** Watches the records, and runs each on time. */
  startOwning(): RunningWork;
  /** Claims as many due records as can start. */
  help(): Promise<Helped>;
};

const startTries = 3;
const mostRemembered = 1_000;

/**
 * Keeps the cost of a record from growing with the number of processes (protocol 8.10). The owner
 * watches the records, and the other processes stand by. A process that is in doubt acts as an owner.
 */
export function createDuty(records: DueTimes, sharing: Sharing, runner: Runner) {
  const { roster, group, isRestricted = () => false } = sharing;
  const { clock } = records.system;
  const { own, duty, change, leave } = roster.join([records.name, ...group], () => update());
  let owning: RunningWork | undefined;
  let standby: ReturnType<typeof startStandbyChecks> | undefined;
  let stopping: Promise<unknown> | undefined;
  let phase: 'new' | 'starting' | 'started' | 'stopped' = 'new';
  let seen = { rank: 0, calledAtMs: 0 };
  let cancelCall: (() => void) | undefined;
  /** The records whose last run here has failed. */
  const failed = new BoundedCache<string, true>(mostRemembered);
  let steppedDownAtMs = Number.NEGATIVE_INFINITY;
  /** The due time of the last record that this process has stored. */
  let storedDueAtMs = 0;
  let history: RankHistory = { untilMs: 0 };

  const canServe = () => phase !== 'stopped' && runner.mayBegin() && !isRestricted();

  const retire = (work: RunningWork) => {
    stopping = Promise.all([stopping, work.stop()]).then(() => {});
  };

  const announceStart = async () => {
    phase = 'starting';
    for (let tries = 0; tries < startTries && canServe(); tries++)
      if (await change({ ...own, kind: 'start', nowMs: clock.nowMs() })) break;
    if (phase === 'starting') phase = 'started';
    update();
  };

  const update = (): void => {
    if (phase === 'stopped') return;
    const current = duty();
    if (current && phase === 'new' && roster.isLongLived()) void announceStart();
    if (!canServe()) void change({ ...own, kind: 'leave' });
    else if (phase !== 'starting') void change({ ...own, kind: 'fillVacancy' });
    const before = seen;
    const isAlone = !current || phase === 'starting' || isRestricted();
    seen = {
      rank: isAlone ? 0 : rankOf(current, own.member),
      calledAtMs: current?.calledAtMs ?? 0,
    };
    if (current) history = historyAfter(history, current, own.member, clock.monotonicMs());
    if (seen.rank === 0) {
      if (standby) retire(standby);
      standby = undefined;
      owning ??= runner.startOwning();
    } else if (standby) {
      if (seen.rank !== before.rank) standby.rerank(seen.rank < before.rank);
      if (seen.calledAtMs !== before.calledAtMs) standby.respond();
    } else {
      if (owning) retire(owning);
      owning = undefined;
      const checkRank = () => checkRankOf(seen.rank, history, clock.monotonicMs());
      standby = startStandbyChecks(records, checkRank, help);
      // The next owner may have died without leaving the roster.
      if (storedDueAtMs > clock.nowMs()) standby.expect(storedDueAtMs);
    }
  };

  const takeOver = (from: string | undefined) => {
    if (canServe() && phase !== 'starting')
      void change({ ...own, kind: 'takeOver', from, nowMs: clock.nowMs() });
  };

  const call = () => {
    const [current, nowMs] = [duty(), clock.nowMs()];
    const waitMs = current ? callWaitMs(current, nowMs) : 0;
    // The owner goes first, so that the members do not all write.
    const turnMs = seen.rank * standbyTimes.abandonedMs;
    cancelCall = waitMs > 0 ? clock.after(waitMs + turnMs, call) : undefined;
    void change({ ...own, kind: 'call', nowMs });
    update();
  };

  /** Records are waiting for this process. It calls for help unless it has soon `caughtUp`. */
  const busy = () => {
    if (phase !== 'stopped') cancelCall ??= clock.after(standbyTimes.abandonedMs, call);
    update();
  };

  const caughtUp = () => {
    cancelCall?.();
    cancelCall = undefined;
  };

  const help = async () => {
    const owner = duty()?.members[0];
    busy();
    const helped = await runner.help().finally(() => owning ?? caughtUp());
    if (helped.isChanged) takeOver(owner);
    return helped;
  };

  return {
    /** Starts the work of an owner or a standby. */
    update,
    busy,
    caughtUp,

    expect(dueAtMs: number): void {
      storedDueAtMs = dueAtMs;
      standby?.expect(dueAtMs);
    },

    /** An owner steps down when a record fails twice, because the fault may be in its process. */
    ran(id: string, hasFailed: boolean): void {
      const isRepeated = failed.delete(id) && hasFailed;
      if (hasFailed) failed.set(id, true);
      if (isRepeated && canServe() && clock.monotonicMs() - steppedDownAtMs >= changeGapMs) {
        steppedDownAtMs = clock.monotonicMs();
        void change({ ...own, kind: 'stepDown' });
      }
      // While a duty has no members, the first process that does its work becomes the owner.
      takeOver(undefined);
      update();
    },

    async stop(): Promise<void> {
      phase = 'stopped';
      caughtUp();
      await Promise.all([stopping, standby?.stop(), owning?.stop(), leave()]);
    },
  };
}
