import { halvesOf } from '../core/lists.ts';
import type { Log } from '../core/ports.ts';
import { type Result, resultOf } from '../core/result.ts';
import { warnOnce } from '../core/warn-once.ts';
import { decideResult, isOvertaking } from './decide.ts';
import type { Line } from './line.ts';
import { type Call, givenBack, type Member } from './member.ts';
import { perMessageIn } from './verdicts.ts';

/** A message whose key is claimed, and that waits for its result. */
export type ClaimedEntry = Member & {
  readonly isAlone: boolean;
  readonly line: Line | undefined;
  /** Resolves once it is known whether the message's stream continues. */
  end(result: Result): Promise<void> | void;
};

export const reportSplit = (log: Log, consumer: string, messages: number): void =>
  log.info({ consumer, messages }, 'batch failed; its halves are handled separately');

/** Handles batches without a transaction. A batch that fails is split, down to single messages: only these can fail. */
export function createCalls({ call, log, consumer }: { readonly call: Call; readonly log: Log; readonly consumer: string }) {
  const mayRun = (entry: ClaimedEntry): boolean => {
    // Protection: a split batch does not continue a stream after a failure.
    if (!entry.line?.isStopped && !entry.context.signal.aborted) return true;
    if (entry.line) entry.line.isStopped = true;
    void entry.end(givenBack);
    return false;
  };

  const handle = async (given: readonly ClaimedEntry[]): Promise<void> => {
    const entries = given.filter(mayRun);
    if (entries.length === 0) return;
    const result = await resultOf(() => call(entries));
    const own = perMessageIn(result) ?? [];
    if (isOvertaking(entries, own))
      warnOnce(
        log,
        `the batch handler of ${consumer} completed a message after postponing an earlier one of its stream, so they ran out of order; return retry() for the rest of that stream, or set transaction: true`,
      );
    // Protection: a batch that fails is split.
    if (entries.length > 1 && decideResult(result) === 'split') {
      reportSplit(log, consumer, entries.length);
      for (const half of halvesOf(entries)) await handle(half);
    } else await Promise.all(entries.map((entry, index) => entry.end(own[index] ?? result)));
  };

  return (batch: readonly ClaimedEntry[]): Promise<void> => {
    for (const { line } of batch) void line?.close();
    return handle(batch);
  };
}
