import { standbyTimes } from '../execution/scheduling/decide-duty.ts';
import { createDuty } from '../execution/scheduling/duty.ts';
import type { Roster } from '../execution/scheduling/roster.ts';
import type { DueTimes } from '../execution/scheduling/standby-checks.ts';
import type { RunningWork } from '../execution/scheduling/timer-driver.ts';
import type { TaskMark } from './transactional.ts';

export type MarkFleet = {
  readonly roster: Roster;
  /** Reports the marks that this process writes. @returns a function that stops the reports */
  observeMarks(observer: (id: string, dueAtMs: number) => void): () => void;
};

type Marks = Omit<DueTimes, 'nextDueAtMs'> & {
  startOwning(): RunningWork;
  abandoned(): Promise<readonly TaskMark[]>;
  /** @returns how many marks have their task now */
  create(marks: readonly TaskMark[]): Promise<number>;
};

/** How long a writer watches for the commit of its mark. After that, the owner creates the task. */
const commitMs = 10_000;

/** Lets one process watch the marks of all others (protocol 8.10). */
export function startMarkDuty({ roster, observeMarks }: MarkFleet, marks: Marks) {
  const { clock } = marks.system;
  /** This process's marks that may yet commit, each with a function that cancels its timer. */
  const awaited = new Map<string, () => void>();
  let hasSkipped = false;
  let found: readonly TaskMark[] = [];
  let creating = Promise.resolve(0);

  const dueTimes: DueTimes = {
    ...marks,
    watch: (_, ...rest) => marks.watch(clock.nowMs() - commitMs, ...rest),
    // The query does not return due times.
    async nextDueAtMs() {
      found = await marks.abandoned();
      return found.length > 0 ? 0 : undefined;
    },
  };
  const help = async () => {
    creating = marks.create(found);
    const won = await creating;
    return { won, lost: found.length - won, isChanged: won > 0 };
  };
  const duty = createDuty(
    dueTimes,
    { roster, group: [], isRestricted: () => hasSkipped },
    {
      mayBegin: () => true,
      mustWatch: () => awaited.size > 0,
      startOwning: marks.startOwning,
      help,
    },
  );

  const tried = (id: string): void => {
    awaited.get(id)?.();
    awaited.delete(id);
    duty.worked();
  };

  const stopObserving = observeMarks((id, dueAtMs) => {
    // The writer of a mark that is due later creates its task without a watch.
    if (dueAtMs <= clock.nowMs() + standbyTimes.abandonedMs)
      awaited.set(
        id,
        clock.after(commitMs, () => tried(id)),
      );
    duty.update();
  });

  duty.update();
  return {
    tried,
    /** This process has left a mark to others. */
    skipped(): void {
      hasSkipped = true;
      duty.update();
    },
    async stop(): Promise<void> {
      stopObserving();
      for (const cancel of awaited.values()) cancel();
      await Promise.all([duty.stop(), creating]);
    },
  };
}
