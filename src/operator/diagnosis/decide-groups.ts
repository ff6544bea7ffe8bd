import type { LimitedRows, RetryingRow } from '../../shared/backends/store/inspection.ts';
import {
  type Cause,
  type Diagnosis,
  missingCauses,
  type Problem,
  type ProblemGroup,
  type Subject,
  withoutText,
} from '../../shared/core/diagnosis.ts';
import type { Failure } from '../../shared/core/errors.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { causeIdOf, type Grouped, groupByCause } from './cause-groups.ts';
import type { BlockCause, BlockedStream } from './decide-blocked.ts';

// The grouping of `status`, `doctor` and the console's overview. Dead letters need no step here,
// because `readDeadLetterGroups` reads them already grouped by subscription and cause.

type CommonCause = Omit<BlockCause, 'reason'> & { readonly reason: Cause };

/** The kind decides which command recovers a group. */
type GroupCause =
  | (BlockCause & { readonly kind: 'blocked' })
  | (CommonCause & { readonly kind: 'missing'; readonly subscription: string })
  | (CommonCause & { readonly kind: 'retrying' });

const kindsByUrgency: readonly GroupCause['kind'][] = ['blocked', 'missing', 'retrying'];

type Member = Pick<Subject, 'stream' | 'key'> & {
  readonly consumer: string;
  readonly cause: GroupCause;
  readonly sinceMs: number;
  /** Absent if the member was only listed. */
  readonly problem?: Problem | undefined;
};

/** The streams and messages of one consumer that wait for one cause. */
export type CauseGroup = Grouped<Member> & {
  /** The members that were diagnosed. */
  readonly problems: readonly Problem[];
};

/** A list costs fewer reads than diagnoses, so the lists may have more members than `problems`. */
type Found = {
  readonly problems: readonly Problem[];
  readonly blocked?: readonly BlockedStream[] | undefined;
  readonly retrying?: readonly RetryingRow[] | undefined;
  readonly registered: readonly Pick<RegisteredSubscription, 'consumer' | 'name'>[];
  readonly nowMs: number;
};

/** The groups, the most urgent first, and the problems that are in no group. */
export function groupProblems(found: Found) {
  const urgencyOf = ({ cause }: Grouped<Member>) => kindsByUrgency.indexOf(cause.kind);
  const groups = groupByCause([
    ...blockedIn(found),
    ...diagnosedIn(found),
    ...undiagnosedRetriesIn(found),
  ])
    .map((group) => ({ ...group, problems: group.members.flatMap(({ problem }) => problem ?? []) }))
    .filter(isShownAsGroup)
    .sort((a, b) => urgencyOf(a) - urgencyOf(b));
  const grouped = new Set(groups.flatMap(({ problems }) => problems));
  return { groups, others: found.problems.filter((problem) => !grouped.has(problem)) };
}

/**
 * Whether a group of retries or missing messages may have more members than were read.
 * @param retrying the list of retries, if it was read
 */
export function isGroupCut(
  { cause }: CauseGroup,
  diagnosed: readonly ProblemGroup[],
  retrying: LimitedRows<RetryingRow> | undefined,
): boolean {
  if (cause.kind === 'blocked') return false;
  if (cause.failure && retrying?.rows.length) return retrying.isMore;
  return diagnosed.some((one) => one.isMore && one.cause === cause.reason);
}

const mostSingleRetries = 3;
/** No command resets many streams. */
const mostSingleResets = 10;

/** A diagnosis says more than a group, so a few problems are listed singly. */
function isShownAsGroup({ cause, count, problems }: CauseGroup): boolean {
  if (cause.kind === 'retrying') return count > mostSingleRetries;
  return count > (cause.reason === 'new-epoch' ? mostSingleResets : 1) || problems.length < count;
}

const retryingFor = (failure: Failure | undefined, reason: Cause): GroupCause => ({
  kind: 'retrying',
  id: causeIdOf('retrying', failure),
  reason,
  failure: failure && withoutText(failure),
});

/** `undefined` unless the message is retrying. An attempt that is running stays in its group. */
export function retryCauseOf({
  state,
  cause,
  failure,
  deadLetter,
}: Diagnosis): GroupCause | undefined {
  if (deadLetter) return undefined;
  if (state === 'running' && failure) return retryingFor(failure, 'handler-failed');
  return state === 'retrying' ? retryingFor(failure, cause) : undefined;
}

/** False if the diagnosed retries of a group are all running, paused or waiting in Pub/Sub. */
export const canRetryGroup = ({ problems }: CauseGroup): boolean =>
  problems.length === 0 || problems.some(({ diagnosis }) => diagnosis.action === 'retry');

/** The command for missing messages takes a subscription, so the consumer must have exactly one. */
function missingCauseOf(
  { consumer, stream, diagnosis: { cause: reason } }: Problem,
  { registered }: Found,
): GroupCause | undefined {
  if (!stream || !missingCauses.includes(reason)) return undefined;
  const [own, another] = registered.filter((one) => one.consumer === consumer);
  if (!own?.name || another) return undefined;
  const id = reason === 'publisher-unseen' ? reason : 'missing';
  return { kind: 'missing', id, reason, failure: undefined, subscription: own.name };
}

const nameOf = ({ consumer, stream, key }: Subject): string =>
  JSON.stringify(stream === undefined ? { consumer, key } : { consumer, stream });

function blockedIn({ blocked = [], problems }: Found): Member[] {
  // A hung attempt of a blocked stream needs its own remedy.
  const diagnosed = new Map(
    problems
      .filter(({ diagnosis }) => diagnosis.state !== 'hung')
      .map((problem) => [nameOf(problem), problem]),
  );
  return blocked.map((one) => ({
    ...one,
    cause: { ...one.cause, kind: 'blocked' },
    problem: diagnosed.get(nameOf(one)),
  }));
}

/** A blocked stream whose message is running again stays in its group of blocked streams. */
function diagnosedIn(found: Found): Member[] {
  const blocked = new Set(found.blocked?.map(nameOf));
  return found.problems.flatMap((problem) => {
    const { consumer, diagnosis, ...subject } = problem;
    const cause = retryCauseOf(diagnosis) ?? missingCauseOf(problem, found);
    if (!consumer || !cause || blocked.has(nameOf(problem))) return [];
    return { ...subject, consumer, cause, sinceMs: diagnosis.sinceMs ?? found.nowMs, problem };
  });
}

/** A stream counts once, even if a whole batch of its messages has failed. */
function undiagnosedRetriesIn({ retrying = [], blocked = [], problems }: Found): Member[] {
  // A dedup record names the published stream, so only its key matches the stream of a further origin.
  const keys = problems.map(({ stream, ...message }) => message);
  const seen = new Set([...blocked, ...problems, ...keys].map(nameOf));
  return retrying.flatMap(({ consumer, stream, key, failure, firstSeenAtMs: sinceMs }) => {
    const subject = { consumer, key, ...(stream !== undefined && { stream }) };
    if (!failure || seen.has(nameOf(subject)) || seen.has(nameOf({ consumer, key }))) return [];
    seen.add(nameOf(subject));
    return { ...subject, cause: retryingFor(failure, 'handler-failed'), sinceMs };
  });
}
