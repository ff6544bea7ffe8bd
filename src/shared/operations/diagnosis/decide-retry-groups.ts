import type { Diagnosis, Problem } from '../../core/diagnosis.ts';
import { causeIdOf } from '../../fifo/commands/decide-bulk.ts';

/** Up to this many problems are listed singly, because a diagnosis says more than a group. */
export const mostListedSingly = 3;

/** The messages of one consumer, with or without a stream, that retry for one cause. */
export type RetryGroup = {
  readonly consumer: string;
  /** What `--cause` takes. */
  readonly cause: string;
  readonly first: Problem;
  readonly problems: readonly Problem[];
  /** Whether a command can run any of the messages now. */
  readonly canRetry: boolean;
};

/** `undefined` unless the message is retrying. An attempt that is running stays in its group. */
export const retryCauseOf = ({ state, failure, deadLetter }: Diagnosis): string | undefined =>
  !deadLetter && (state === 'retrying' || (state === 'running' && failure))
    ? causeIdOf('retrying', failure)
    : undefined;

/** The groups of retries, the largest first, and the problems that are in no group. */
export function groupRetries(all: readonly Problem[]) {
  const alike = Map.groupBy(all, (one) => `${retryCauseOf(one.diagnosis)} ${one.consumer}`);
  const groups = [...alike.values()].flatMap((problems): RetryGroup[] => {
    const [first] = problems;
    const cause = first && retryCauseOf(first.diagnosis);
    if (!first?.consumer || !cause || problems.length <= mostListedSingly) return [];
    const canRetry = problems.some(({ diagnosis }) => diagnosis.action === 'retry');
    return [{ consumer: first.consumer, cause, first, problems, canRetry }];
  });
  const grouped = new Set(groups.flatMap(({ problems }) => problems));
  return {
    groups: groups.sort((a, b) => b.problems.length - a.problems.length),
    others: all.filter((problem) => !grouped.has(problem)),
  };
}
