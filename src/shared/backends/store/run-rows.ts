import { consumerIn, keyOrIdOf, type Message } from '../../core/message.ts';
import { isReadable } from '../../core/records.ts';
import { lookUpKeyOf } from '../../dedup/accepted.ts';
import type { DedupRecord } from '../../dedup/decide.ts';
import { noteIdOf, runOfNote } from '../../dedup/open-runs.ts';
import { isGivenUp, lastFailureOf } from '../../dedup/record.ts';
import { isRetrying, retryAtOf } from '../../dedup/retrying.ts';
import { retryNowRefusalOf } from '../../failures/retries/decide-now.ts';
import type { RetryRecord } from '../../failures/retries/store.ts';
import type {
  FailedRow,
  RecordQueries,
  RetryingRow,
  RunningRow,
  StoredRetryRow,
} from './inspection.ts';
import { type Listed, picked } from './rows.ts';

// Converts dedup records to `RecordQueries` rows, for all databases.

function runOf(id: string, record: DedupRecord) {
  const consumer = consumerIn(id);
  if (!isReadable(record) || consumer === undefined) return undefined;
  return { consumer, key: record.key, stream: record.seqRef?.stream, attempts: record.attempts };
}

export function failedRowOf({ id, record }: Listed<DedupRecord>): FailedRow | undefined {
  const [run, { failure }] = [runOf(id, record), record];
  return run && failure
    ? { ...run, failure, ...(isGivenUp(record) && { givenUp: true }) }
    : undefined;
}

export function retryingRowOf(stored: Listed<DedupRecord>): RetryingRow | undefined {
  const { id, record } = stored;
  const run = runOf(id, record);
  if (!run || !isRetrying(stored)) return undefined;
  return {
    ...run,
    key: lookUpKeyOf(id, record),
    failure: lastFailureOf(record),
    retryAtMs: retryAtOf(stored),
    firstSeenAtMs: record.firstSeenAtMs,
    isRunning: record.state === 'running',
    canRetryNow: retryNowRefusalOf(stored) === undefined,
  };
}

/** Its key without a key rule; `undefined` for a timer, a task or a copy. */
export function keyOfStoredRetry(record: RetryRecord): string | undefined {
  const { subscription, message, isCopy } = record;
  if (!isReadable(record) || !message || subscription === '' || isCopy) return undefined;
  return keyOrIdOf({
    messageId: message.messageId,
    subscription: message.source,
    attributes: JSON.parse(message.attributes),
  } as Message);
}

export const storedRetryRowOf = ({ record, createdAtMs }: Listed<RetryRecord>): StoredRetryRow => ({
  ...picked(record, ['consumer', 'subscription']),
  ...picked(record, ['dueAtMs', 'waitsUntilMs', 'failures', 'queue', 'isQueued']),
  createdAtMs,
  key: keyOfStoredRetry(record),
});

export function runningRowOf(stored: Listed<DedupRecord>): RunningRow | undefined {
  const { record, version, writtenAtMs, nowMs } = runOfNote(stored) ?? stored;
  const { leaseMs, firstSeenAtMs, startedAtMs = firstSeenAtMs, process: processName } = record;
  const run = runOf(stored.id, record);
  if (!run || record.state !== 'running' || isGivenUp(record)) return undefined;
  return {
    record: {
      ...run,
      leaseMs,
      firstSeenAtMs,
      startedAtMs,
      ...(processName && { process: processName }),
    },
    version,
    writtenAtMs,
    nowMs,
  };
}

/**
 * Shows a key whose handler is in a long transaction as running. That costs a second read for each
 * key that is not done.
 */
export const withOpenRuns =
  (read: RecordQueries['records']): RecordQueries['records'] =>
  async (keys) => {
    const records = await read(keys);
    const unfinished = keys.filter((_, index) => records[index]?.record.state !== 'done');
    const notes = await read(unfinished.map(noteIdOf));
    return keys.map((key, index) => {
      const [found, open] = [records[index], runOfNote(notes[unfinished.indexOf(key)])];
      if (!open || !found) return open ?? found;
      const { attempts, leaseMs, startedAtMs, process: processName } = open.record;
      const run = {
        state: 'running',
        attempts,
        leaseMs,
        ...(startedAtMs && { startedAtMs }),
        ...(processName && { process: processName }),
      } as const;
      return { ...found, writtenAtMs: open.writtenAtMs, record: { ...found.record, ...run } };
    });
  };
