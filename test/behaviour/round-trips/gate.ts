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
  /** Work that delays the next round without being a round trip, such as opening a connection. */
  waitFor(work: Promise<unknown>): void;
  /** Adds a line between the round trips. */
  mark(text: string): void;
  /**
   * Runs `start`, and releases responses in rounds until `isDone` and no call is left.
   * @returns the marks, and a line for each round. Concurrent calls share a line
   */
  record(start: () => Promise<unknown>, isDone?: () => boolean): Promise<string[]>;
}

/** The caller has its result. */
export const resolvedMark = '(resolved)';

/** More turns of the event loop than the toolkit ever lets pass before it sends a call. */
const quietTurns = 20;
const { after } = system.clock;

async function turns(): Promise<void> {
  for (let turn = 0; turn < quietTurns; turn++) await nextTurn();
}

/** Timers of one length fire in order, so this follows every timer with which a client yields. */
const afterShortestTimers = () => new Promise<void>((resolve) => void after(1, resolve));

/** Counts sequential round trips without a clock: one round releases every pending response. */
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
    for (let seen = -1; seen !== activity; ) {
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
