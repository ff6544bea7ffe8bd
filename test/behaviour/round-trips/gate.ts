import { setImmediate as nextTurn } from 'node:timers/promises';
import { system } from '../../../src/shared/core/time.ts';
import { hangMs, until } from '../../support/time/until.ts';

/** A request that has been sent to the database. */
export interface Call {
  name(): string;
  /** Resolves when the database has responded. */
  readonly answered: Promise<unknown>;
  /** Passes the response to the caller. Resolves when the caller has all of it. */
  release(): Promise<unknown>;
}

export interface Gate {
  hold(call: Call): void;
  /**
   * Makes the gate wait for `work` before it releases more responses, without counting a round
   * trip. An example is opening a connection.
   */
  waitFor(work: Promise<unknown>): void;
  /** Adds a line between the round trips. */
  mark(text: string): void;
  /**
   * Runs `start`, and repeatedly releases all pending responses, until `isDone` and no call is
   * left.
   * @returns a line for each release, which lists its concurrent calls, and the lines from `mark`
   */
  record(start: () => Promise<unknown>, isDone?: () => boolean): Promise<string[]>;
}

/** The line that marks the point at which the measured call has returned to its caller. */
export const resolvedMark = '(resolved)';

/**
 * After this many event-loop turns without a database call, no more calls are expected. The toolkit
 * never waits this long before it sends one.
 */
const quietTurns = 20;
const { after } = system.clock;

async function turns(): Promise<void> {
  for (let turn = 0; turn < quietTurns; turn++) await nextTurn();
}

/**
 * Resolves after all pending 1 ms timers, which clients use to yield. That works because timers of
 * the same length fire in order.
 */
const afterShortestTimers = () => new Promise<void>((resolve) => void after(1, resolve));

/**
 * Counts sequential database round trips without a clock. The gate holds back every response, and
 * then releases all pending ones together, which counts as one round trip.
 */
export function createGate(): Gate {
  const held: Call[] = [];
  const pending = new Set<Promise<unknown>>();
  let lines: string[] | undefined;
  let activity = 0;

  const waitFor = (work: Promise<unknown>) => {
    const ended: Promise<unknown> = work.catch(() => {}).then(() => pending.delete(ended));
    pending.add(ended);
    activity += 1;
  };

  async function untilQuiet(): Promise<void> {
    for (let seen = -1; seen !== activity;) {
      seen = activity;
      await Promise.all(pending);
      await turns();
      await afterShortestTimers();
      await turns();
    }
  }

  return {
    waitFor,
    hold(call) {
      if (!lines) return waitFor(call.release());
      held.push(call);
      waitFor(call.answered);
    },
    mark: (text) => void lines?.push(text),
    async record(start, isDone = () => true) {
      await untilQuiet();
      const recorded: string[] = [];
      lines = recorded;
      let hasEnded = false;
      const work = start().finally(() => {
        hasEnded = true;
      });
      work.catch(() => {});
      const mayContinue = () => held.length > 0 || (hasEnded && isDone());
      const giveUpAtMs = performance.now() + hangMs;
      try {
        while (performance.now() < giveUpAtMs) {
          const isLast = hasEnded && isDone();
          await untilQuiet();
          const round = held.splice(0);
          if (round.length === 0 && isLast) return await work.then(() => recorded);
          if (round.length === 0)
            await until('the path sends a call or ends', mayContinue, hangMs, 1);
          else
            recorded.push(
              round
                .map((call) => call.name())
                .sort()
                .join('  ||  '),
            );
          for (const call of round) waitFor(call.release());
        }
        throw new Error(`the path has not ended after:\n${recorded.slice(0, 40).join('\n')}`);
      } finally {
        lines = undefined;
        for (const call of held.splice(0)) void call.release();
      }
    },
  };
}
