import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { ToolkitError, textOf } from '../../shared/core/errors.ts';
import type { Log } from '../../shared/core/ports.ts';
import { createFailureWatch, type FailureWatch, type HandlerFailure } from './failure-watch.ts';

/** Unfinished work. `id` stays the same across retries. */
export type UnfinishedWork = {
  readonly id: string;
  readonly what: string;
  readonly isHandler?: boolean;
};

/**
 * Runs what is due in a store. `run` resolves to whether something is left. One job of an owner
 * runs at a time.
 */
type Job = {
  readonly owner: object;
  readonly what: string;
  run(): Promise<boolean>;
  isPaused?(): boolean;
};

/** One connection. */
export type GroupConnection = {
  readonly log: Log;
  /** How many handler runs have ended. Each may have left work in the store. */
  runs(): number;
  busy(): readonly UnfinishedWork[];
  /** Messages that the emulator has yet to deliver to this connection, or has in flight. */
  unfinished(): Promise<readonly UnfinishedWork[]>;
  jobs(isCaller: boolean): readonly Job[];
  flush(): void;
  /** The number of writes to the emulator's Firestore, excluding writes that make no work due. */
  writes(): number;
  /** Whether its store holds outbox entries or parked messages, which time alone can make due. */
  hasWaiting(): Promise<boolean>;
  /** Runs the timers of manual time that are due now. */
  runTimers(): Promise<void>;
};

type Wait = { readonly call: string; readonly timeoutMs: number; readonly failures?: FailureWatch };
type Step = 'start' | 'timers' | 'end';
type JobRun = UnfinishedWork &
  Pick<Job, 'isPaused'> & {
    readonly ended: Promise<void>;
    isOver: boolean;
    left?: string | undefined;
  };

const pollMs = 2;
/** After this long without progress, no more messages are expected for a batch. */
const flushAfterMs = 50;
/** An advance stops waiting after this long without progress. */
const patienceMs = 2_000;
/**
 * The shorter limit if all handlers were already running when the advance began: the test is
 * blocking them, or one of them called the advance.
 */
const heldPatienceMs = 250;
const longestStepMs = 60_000;
/** A process that is never idle counts this share of its busy time. */
const busyShare = 1 / 40;

/**
 * Measures how long the event loop has been idle, so that a loaded machine does not cut a wait
 * short.
 */
function idleWatch(): () => number {
  const start = performance.eventLoopUtilization();
  return () => {
    const { idle, active } = performance.eventLoopUtilization(start);
    return idle + active * busyShare;
  };
}

/** A job of a paused subscription waits for its slot until the resume. */
const isRunning = ({ isOver, isPaused }: JobRun): boolean => !isOver && !isPaused?.();

const namesOf = (busy: readonly UnfinishedWork[]): string =>
  [...new Set(busy.map(({ what }) => what))].slice(0, 10).join('; ');

export type ConnectionGroup = ReturnType<typeof createConnectionGroup>;

/**
 * Waits until the connections to one emulator have nothing to do. That is the case when their jobs
 * have found nothing left in the stores, no handler has run since those jobs began, and neither the
 * emulator nor a connection is busy.
 */
export function createConnectionGroup() {
  const members = new Set<GroupConnection>();
  const watches = new Set<FailureWatch>();
  const jobRuns = new Map<object, JobRun>();
  /**
   * Work that an advance gave up waiting for. Later advances skip it until the connections are idle
   * again.
   */
  const givenUp = new Set<string>();
  /** `runs()` when the jobs last found nothing. */
  let cleanAtRuns = -1;
  /** The same for the writes. An advance needs no jobs after runs that have written nothing. */
  let cleanAtWrites = -1;
  /**
   * What an advance last saw of the store. While that is unchanged and nothing waits there, an
   * advance reads nothing.
   */
  let lastSeen = { writes: -1, hasWaiting: false };
  /** The owners whose job has run. Any other may not have read its due work yet. */
  const known = new WeakSet<object>();

  const runs = () => [...members].reduce((sum, member) => sum + member.runs(), 0);
  const writes = () => Math.max(0, ...[...members].map((member) => member.writes()));
  const busyHere = () => [
    ...[...members].flatMap((member) => member.busy()),
    ...[...jobRuns.values()].filter(isRunning),
  ];

  const start = ({ owner, run, ...job }: Job): JobRun => {
    const { what } = job;
    known.add(owner);
    const ended = run()
      .then((isLeft) => (isLeft ? what : undefined))
      .catch((error: unknown) => `${what} (${textOf(error)})`)
      .then((left) => {
        Object.assign(jobRun, { isOver: true, left });
        jobRuns.delete(owner);
      });
    const jobRun: JobRun = { ...job, id: `job ${what}`, ended, isOver: false };
    jobRuns.set(owner, jobRun);
    return jobRun;
  };

  /**
   * Polls and yields the unfinished work until there is none.
   * @param caller flushes even if it does not relay
   * @param skipped ids of the work to ignore
   */
  async function* looks(
    caller: GroupConnection | undefined,
    skipped: ReadonlySet<string>,
    mustRunJobs: boolean,
  ): AsyncGenerator<readonly UnfinishedWork[]> {
    const counted = (busy: readonly UnfinishedWork[]) => busy.filter(({ id }) => !skipped.has(id));
    const findUnfinished = async (): Promise<readonly UnfinishedWork[]> => {
      const before = counted(busyHere());
      const unfinished = (
        await Promise.all([...members].map((member) => member.unfinished()))
      ).flat();
      return [...before, ...counted([...unfinished, ...busyHere()])];
    };
    let needsJobs = mustRunJobs;
    for (;;) {
      if (caller) await caller.runTimers();
      const busy = await findUnfinished();
      if (busy.length > 0) yield busy;
      else if (!needsJobs && (runs() === cleanAtRuns || (!caller && writes() === cleanAtWrites)))
        return;
      else {
        const [atRuns, atWrites] = [runs(), writes()];
        const jobs = [...members].flatMap((member) => member.jobs(member === caller));
        const started = jobs.filter(({ owner }) => !jobRuns.has(owner)).map(start);
        const unended = () => counted(started.filter(isRunning));
        while (unended().length > 0) yield [...unended(), ...counted(busyHere())];
        const left = counted(
          started.flatMap(({ id, left }) => (left === undefined ? [] : [{ id, what: left }])),
        );
        needsJobs = left.length > 0;
        [cleanAtRuns, cleanAtWrites] = [atRuns, atWrites];
        // A handler that is skipped may fail and run again indefinitely.
        if (!needsJobs && skipped.size > 0 && (await findUnfinished()).length === 0) return;
        if (needsJobs) yield left;
      }
    }
  }

  /** @param onBusy receives the unfinished work, and the time since new work last appeared */
  const wait = async (
    all: AsyncIterable<readonly UnfinishedWork[]>,
    { call, timeoutMs, failures }: Wait,
    onBusy?: (busy: readonly UnfinishedWork[], stalledMs: number) => void,
  ): Promise<void> => {
    const untilMs = performance.now() + timeoutMs;
    const seen = new Set<string>();
    let stalledMs = idleWatch();
    for await (const busy of all) {
      const isLate = performance.now() > untilMs;
      if (isLate || failures?.isHopeless()) failures?.check();
      if (isLate)
        throw new ToolkitError(
          'SERVICE_UNAVAILABLE',
          `${call} has waited ${timeoutMs} ms, and still waits for: ${namesOf(busy)}${failures?.describeLast() ?? ''}`,
        );
      const count = seen.size;
      for (const { id } of busy) seen.add(id);
      if (seen.size > count) stalledMs = idleWatch();
      if (stalledMs() >= flushAfterMs) for (const member of members) member.flush();
      onBusy?.(busy, stalledMs());
      await sleep(pollMs);
    }
  };

  const beginAdvance = ({ log }: GroupConnection) => {
    const here = busyHere();
    if (here.length === 0) givenUp.clear();
    const held = new Set(here.filter(({ isHandler }) => isHandler).map(({ id }) => id));
    // A copy: the advance that started a handler still waits for it when that handler's own advance
    // does not.
    const skipped = new Set(givenUp);
    const waitOnce = (mustRunJobs: boolean): Promise<void> =>
      wait(
        looks(undefined, skipped, mustRunJobs),
        { call: 'time.advance', timeoutMs: longestStepMs },
        (busy, stalledMs) => {
          const handlers = busyHere().filter(({ isHandler }) => isHandler);
          const isHeld = handlers.length > 0 && handlers.every(({ id }) => held.has(id));
          if (stalledMs < (isHeld ? heldPatienceMs : patienceMs)) return;
          if (!isHeld)
            log.warn(
              { busy: namesOf(busy) },
              `time.advance continues after ${patienceMs} ms without progress`,
            );
          for (const { id } of busy) for (const ids of [skipped, givenUp]) ids.add(id);
        },
      );
    return async (step: Step): Promise<void> => {
      if (step === 'timers') return waitOnce(false);
      const count = writes();
      const jobs = [...members].flatMap((member) => member.jobs(false));
      const isChanged = count !== lastSeen.writes || jobs.some(({ owner }) => !known.has(owner));
      await waitOnce(isChanged || (step === 'end' && lastSeen.hasWaiting));
      if (!isChanged) return;
      const answers = await Promise.all(
        [...members].map((member) => member.hasWaiting().catch(() => true)),
      );
      lastSeen = { writes: count, hasWaiting: answers.includes(true) };
    };
  };

  return {
    add: (member: GroupConnection) => void members.add(member),
    async remove(member: GroupConnection): Promise<void> {
      members.delete(member);
      [cleanAtRuns, cleanAtWrites] = [-1, -1];
      lastSeen = { writes: -1, hasWaiting: false };
      await jobRuns.get(member)?.ended;
    },
    isEmpty: () => members.size === 0,
    settled(caller: GroupConnection, timeoutMs: number): Promise<void> {
      const failures = createFailureWatch();
      watches.add(failures);
      const all = looks(caller, new Set(), true);
      return wait(all, { call: 'settled', timeoutMs, failures }).finally(() =>
        watches.delete(failures),
      );
    },
    onFailure(failure: Omit<HandlerFailure, 'realMs'>): void {
      for (const { record } of watches)
        record(
          { ...failure, realMs: performance.now() },
          busyHere().flatMap(({ id, isHandler }) => (isHandler ? id : [])),
          runs(),
        );
    },
    /** Manual time calls each member, and the first member waits for all of them. */
    beginAdvance: (member: GroupConnection): ((step: Step) => Promise<void>) =>
      [...members][0] === member ? beginAdvance(member) : async () => {},
  };
}
