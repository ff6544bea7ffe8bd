import { logFailure } from '../core/log-failure.ts';
import { validSequenceRefOf } from '../core/message.ts';
import type { Log, RecordStore, Stored, System, Version } from '../core/ports.ts';
import { firstRev, versionOrAbsent } from '../core/records.ts';
import type { Job } from '../execution/job.ts';
import type { DedupRecord } from './decide.ts';
import type { LongRun } from './long-runs.ts';
import { isGivenUp } from './record.ts';
import { dedupIdOf } from './run.ts';

// A transactional handler in a stream is invisible until it commits, and its dedup record is
// locked. A long run therefore writes a separate note.

/**
 * A note is a long-run record with a distinct state (**wire**). It locks nothing and is valid only
 * while it is being renewed.
 */
export type OpenRun = Omit<LongRun, 'state'> & { readonly state: 'open' | 'ended' };

export const noteIdOf = (recordId: string): string => `${recordId}~open`;
export const longestNoteLeaseMs = 60_000;

/**
 * A note as the running record that it stands for; `undefined` if its run has ended or its process
 * has died, which rolls the transaction back.
 */
export function runOfNote<Found extends Stored<DedupRecord>>(
  found: Found | undefined,
): Found | undefined {
  const isOpen =
    found &&
    (found.record.state as string) === 'open' &&
    found.nowMs < found.writtenAtMs + found.record.leaseMs;
  return isOpen ? { ...found, record: { ...found.record, state: 'running' } } : undefined;
}

const isFinishedSince = (
  { record, writtenAtMs, nowMs }: Stored<DedupRecord>,
  agoMs: number,
): boolean => (record.state === 'done' || isGivenUp(record)) && nowMs - writtenAtMs <= agoMs;

type OpenRunParts = {
  readonly consumer: string;
  readonly process: string;
  readonly leaseMs: number;
  store(): Promise<RecordStore<DedupRecord>>;
  readonly system: System;
  readonly log: Log;
};

/**
 * Writes a note while a handler runs for longer than a third of its lease. A shorter run costs one
 * timer.
 */
export function notingOpenRuns(parts: OpenRunParts): (job: Job) => () => void {
  const { consumer, process: processName, system, log } = parts;
  const { clock } = system;
  const leaseMs = Math.min(parts.leaseMs, longestNoteLeaseMs);

  return ({ message, context }) => {
    const { idempotencyKey: key = '', attempt: attempts = 1, round } = context;
    const startedAtMs = clock.nowMs();
    let noted:
      | { readonly runId: string; version: Version | 'absent'; written: Promise<void> }
      | undefined;

    const recordId = () => dedupIdOf({ consumer, key, round });
    /** Whether another run has finished the message since this one began. */
    const isOvertaken = async () => {
      const current = await (await parts.store()).get(recordId());
      return current !== undefined && isFinishedSince(current, clock.nowMs() - startedAtMs);
    };

    const write = async (state: OpenRun['state'], own: NonNullable<typeof noted>) => {
      const [store, nowMs, { messageId }] = [await parts.store(), clock.nowMs(), message];
      const id = noteIdOf(recordId());
      const note: OpenRun = {
        v: 1,
        rev: firstRev(nowMs),
        state,
        runId: own.runId,
        attempts,
        leaseMs,
        ttlMs: leaseMs,
        key,
        fingerprint: '',
        supersedes: null,
        seqRef: validSequenceRefOf(message) ?? null,
        messageId,
        originId: messageId,
        result: null,
        firstSeenAtMs: startedAtMs,
        startedAtMs,
        renewedAtMs: nowMs,
        process: processName,
      };
      const put = () => store.put(id, note as unknown as DedupRecord, own.version, leaseMs);
      let result = await put();
      // Of two copies that run at once, the first keeps the note.
      if (
        'conflict' in result &&
        (result.conflict?.record.runId === own.runId || !runOfNote(result.conflict))
      ) {
        own.version = versionOrAbsent(result.conflict);
        result = await put();
      }
      if ('version' in result) own.version = result.version;
    };
    const enqueue = (state: OpenRun['state']) => {
      noted ??= { runId: system.randomId(), version: 'absent', written: Promise.resolve() };
      const own = noted;
      own.written = own.written
        .then(() => write(state, own))
        .catch(logFailure(log, 'debug', 'long transaction not noted', { key }));
      return own.written;
    };

    let isEnded = false;
    const beat = async () => {
      // A handler may never end, so its note ends when its message no longer waits for it.
      if (context.signal.aborted) return;
      if (noted && (await isOvertaken().catch(() => false))) return void enqueue('ended');
      if (!isEnded) await enqueue('open');
      if (!isEnded) cancel = clock.after(leaseMs / 3, () => void beat());
    };
    let cancel = clock.after(leaseMs / 3, () => void beat());
    return () => {
      isEnded = true;
      cancel();
      if (noted) void enqueue('ended');
    };
  };
}
