import type { SweepPlaces } from '../../core/ports.ts';
import type { SlotSharing } from '../../core/slot-sharing.ts';
import type { RunningWork } from './timer-driver.ts';

/**
 * The concurrency slots of a pull or of one request. Pause and close reach running work through
 * `mayBegin`.
 */
export type Scope = Required<SweepPlaces> & {
  /** Set for work that holds a slot. */
  readonly slotSharing?: SlotSharing | undefined;
};

/** `failed` work stays stored. `more`: the pass was cut short. */
export type DueResult = { readonly done: number; readonly failed: number; readonly more: boolean };

/** How the pass of a receiver shares a backlog with other instances. */
export type FanOut = {
  /** Whether another pass has asked for this pass. */
  readonly isExtra: boolean;
  inRequest<T>(pass: (scope: Scope) => Promise<T>): Promise<T>;
  /** Called repeatedly with the number of due records that wait for a slot. */
  onWaiting(count: number): void;
};

/** One kind of stored work that becomes due. */
export interface DueSource {
  /** The count of a tick to which `done` is added. */
  readonly counts?: 'published' | 'tasksCreated' | 'retries' | 'parked';
  /** Runs one pass, and waits for its work. */
  runDue(fanOut?: FanOut): Promise<DueResult>;
  /** When a request should run the next pass; `undefined` if nothing is stored. */
  nextDueAtMs?(): Promise<number | undefined>;
  /** Starts its timers. */
  start?(): RunningWork | undefined;
  /**
   * Replaces `runDue` in `settled`, to cover the work of timers too.
   * @returns true if some is left
   */
  settle?(): Promise<boolean>;
}

/** A list of sources whose timers run until `stop`. */
export function startSources(initial: readonly DueSource[]) {
  const sources = [...initial];
  const running = sources.map((source) => source.start?.());
  let isStopped = false;
  return {
    sources,
    add(source: DueSource): void {
      sources.push(source);
      if (!isStopped) running.push(source.start?.());
    },
    async stop(): Promise<void> {
      isStopped = true;
      await Promise.all(running.map((one) => one?.stop()));
    },
  };
}
