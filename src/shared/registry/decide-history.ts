import type { RegistrationHistory } from '../backends/store/services.ts';
import type { Stored } from '../core/ports.ts';
import { registrationIn, silentAfterMs } from './decide.ts';

const members = [
  'sinceMs',
  'dedupTtlMs',
  'raisedMs',
  'earlierTtlMs',
  'silentFromMs',
  'silentUntilMs',
] satisfies (keyof RegistrationHistory)[];

/** `undefined` if the stored registration lacks a history. */
export function historyIn(record: unknown): RegistrationHistory | undefined {
  const { history } = Object(record);
  return members.every((name) => Number.isFinite(history?.[name])) ? history : undefined;
}

/**
 * The history for the next write of a registration.
 * @param previous has no times if this process wrote it
 */
export function nextHistory(
  previous: Partial<Stored<unknown>> | undefined,
  { project, dedupTtlMs }: { readonly project: string; readonly dedupTtlMs: number },
  localNowMs: number,
): RegistrationHistory {
  const nowMs = Math.floor(previous?.nowMs ?? localNowMs);
  const first = {
    sinceMs: nowMs,
    dedupTtlMs,
    raisedMs: 0,
    earlierTtlMs: 0,
    silentFromMs: 0,
    silentUntilMs: 0,
  };
  if (registrationIn(previous?.record)?.service.project !== project) return first;
  const before = historyIn(previous?.record) ?? { ...first, sinceMs: 0 };
  const seenMs = Math.floor(previous?.writtenAtMs ?? nowMs);
  const hasEarlier = before.raisedMs > 0 && nowMs - before.raisedMs < before.dedupTtlMs;
  const earlierTtlMs = Math.min(before.dedupTtlMs, hasEarlier ? before.earlierTtlMs : dedupTtlMs);
  return {
    ...before,
    dedupTtlMs,
    // Existing records keep their shorter lifetime.
    ...(dedupTtlMs > before.dedupTtlMs && { raisedMs: nowMs, earlierTtlMs }),
    ...(nowMs - seenMs >= silentAfterMs && { silentFromMs: seenMs, silentUntilMs: nowMs }),
  };
}
