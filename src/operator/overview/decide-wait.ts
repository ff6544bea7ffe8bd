import type { RetryingRow } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { functionKinds } from '../subscriptions/decide-function.ts';
import type { OverviewRow } from './overview.ts';

// A planned wait is a delay, or a retry delay that a handler requested without failing. Such a wait
// counts from its due time, so that a healthy service raises no alert.

/** `undefined` if only the message's stream knows the due time. */
export const retryWaitSinceMs = (retry: RetryingRow): number | undefined =>
  retry.failure
    ? retry.firstSeenAtMs
    : (retry.retryAtMs ?? (retry.stream === undefined ? retry.firstSeenAtMs : undefined));

/** The end of a stream's planned wait; `undefined` if the stream waits for another reason. */
export const plannedUntilMs = ({ state, cause, dueAtMs }: Diagnosis): number | undefined =>
  state === 'delayed' || cause === 'retry-requested' ? dueAtMs : undefined;

/**
 * A function stores a delayed message like a retry. Neither that message nor those behind it are
 * late, so only running, failing and overdue messages count while a function has delays.
 */
export const hasStoredDelays = (
  registered: RegisteredSubscription | undefined,
  retries: readonly RetryingRow[],
): boolean =>
  functionKinds.some((kind) => kind === registered?.service.program) &&
  retries.some(({ failure }) => !failure);

export const earliestOf = (times: readonly (number | undefined)[]): number | undefined =>
  times.reduce(
    (earliest, atMs) => (atMs === undefined ? earliest : Math.min(earliest ?? atMs, atMs)),
    undefined,
  );

/** A blocked stream may park its message anew at each attempt, so its wait counts from the block. */
export const oldestWithBlocked = (
  { oldestAtMs }: Pick<OverviewRow, 'oldestAtMs'>,
  blocked: readonly { readonly sinceMs?: number }[],
): number | undefined => earliestOf([oldestAtMs, ...blocked.map(({ sinceMs }) => sinceMs)]);
