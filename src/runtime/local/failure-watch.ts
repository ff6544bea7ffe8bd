import { textOf } from '../../shared/core/errors.ts';
import type { Log } from '../../shared/core/ports.ts';

/** A failed attempt whose message will be retried. */
export type HandlerFailure = {
  /** The id that the handler's run has as unfinished work. */
  readonly id: string;
  readonly subscription: string;
  readonly error: unknown;
  readonly isEndless: boolean;
  /** Differs between two attempts if an injected fault has occurred. */
  readonly circumstances: string;
  readonly atMs: number;
  /** By a clock that no test controls. */
  readonly realMs: number;
  readonly log: Log;
};

/** For failures between which nothing has changed. */
const maxIdenticalFailures = 10;
/** A change suggests progress, but may also be a random id in the error's text. */
const maxFailures = 100;
/**
 * A handler may still recover after those failures, so `settled` gives up early only beyond both of
 * these limits. The count holds on a slow machine, and the time on a fast one, for a handler that
 * waits for something outside the toolkit. Both fit into the five seconds that a test usually has.
 */
const patience = { failures: 30, realMs: 2_000 };

type Streak = {
  readonly circumstances: string;
  readonly count: number;
  readonly sinceRealMs: number;
  /** The time, the successes of other handlers and the error at the last failure. */
  readonly details: string;
  readonly identicalCount: number;
};

export type FailureWatch = ReturnType<typeof createFailureWatch>;

/** Notices, during one call of `settled`, a message that would be retried forever. */
export function createFailureWatch() {
  const streaks = new Map<string, Streak>();
  let failures = 0;
  let successes = Number.NEGATIVE_INFINITY;
  let last: HandlerFailure | undefined;
  let endless: (HandlerFailure & { readonly count: number }) | undefined;
  let isHopeless = false;
  return {
    /**
     * @param running the ids of the handlers that are running
     * @param endedRuns how many runs of all handlers have ended
     */
    record(failure: HandlerFailure, running: readonly string[], endedRuns: number): void {
      failures += 1;
      // A run ends before its failure is recorded, so the difference can fall again.
      successes = Math.max(successes, endedRuns - failures);
      const details = `${failure.atMs} ${successes} ${textOf(failure.error)}`;
      const { id, circumstances, isEndless, realMs } = failure;
      const streak = streaks.get(id);
      // A handler that has not failed may be about to write what this message needs.
      const isRepeat =
        streak?.circumstances === circumstances && running.every((other) => streaks.has(other));
      const count = isRepeat ? streak.count + 1 : 1;
      const identicalCount = isRepeat && streak.details === details ? streak.identicalCount + 1 : 1;
      const sinceRealMs = isRepeat ? streak.sinceRealMs : realMs;
      streaks.set(id, { circumstances, count, sinceRealMs, details, identicalCount });
      last = failure;
      if (isHopeless || !isEndless) return;
      if (identicalCount < maxIdenticalFailures && count < maxFailures) return;
      endless = { ...failure, count };
      isHopeless = count > patience.failures && realMs - sinceRealMs >= patience.realMs;
    },
    /** Whether to stop waiting before the timeout. */
    isHopeless: (): boolean => isHopeless,
    /**
     * For a wait that ends with unfinished work.
     * @throws the handler's own error, if a message has kept failing
     */
    check(): void {
      if (!endless) return;
      endless.log.error(
        { subscription: endless.subscription },
        `settled rejects with the handler's error, because a message failed ${endless.count} times without a back-off or an attempt limit. To test retries, pass retry: {}`,
      );
      throw endless.error;
    },
    /** A sentence for the error of a timeout. */
    describeLast: (): string =>
      last ? `. The last failure of a handler, on ${last.subscription}: ${textOf(last.error)}` : '',
  };
}
