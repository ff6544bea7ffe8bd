import { ToolkitError, textOf } from '../core/errors.ts';
import { checkedParts } from '../core/guards.ts';
import type { Log, PutResult, RecordStore, Stored, System } from '../core/ports.ts';
import { withTimeout } from '../core/time.ts';
import type { DedupRecord } from './decide.ts';

/**
 * A cache of finished keys. It may evict any entry at any time, but must never return an entry that
 * was not stored.
 */
export interface DoneCache<R extends DedupRecord = DedupRecord> {
  /** Returns the cached record, if any, and the cache's current time. */
  get(key: string): Promise<{ readonly nowMs: number; readonly stored: Stored<R> | undefined }>;
  /**
   * Caches the record until `ttlMs` after `writtenAtMs` by the cache's clock, however late the call
   * arrives. Does nothing if that time has passed, or if the same or a later `rev` is cached.
   */
  keep(key: string, record: R, writtenAtMs: number | 'now'): Promise<void>;
}

export type TwoTierParts<R extends DedupRecord = DedupRecord> = {
  readonly fast: DoneCache<R>;
  /** The authoritative store. Only writes that it has confirmed are cached. */
  readonly truth: RecordStore<R>;
  readonly system: Pick<System, 'clock'>;
  readonly log: Log;
  /**
   * How long to wait for the cache before continuing without it: 1 to 10,000 ms, 250 by default.
   * Keep it well below `storeTimeoutMs`.
   */
  readonly fastTimeoutMs?: number;
};

/**
 * The version of cached records. No record in the authoritative store has it, so a write that
 * expects it always conflicts.
 */
const fastVersion = 'fast';
const warnEveryMs = 60_000;

/**
 * Puts a cache in front of the authoritative store, so that most duplicates never reach that store
 * (protocol 1.7):
 * `twoTierRecordStore({ fast: redisDoneCache(client, 'ptk:done:'), truth: firestoreRecordStore(db, system.clock, 'ptk-dedup'), system, log })`.
 * An unavailable or empty cache adds latency but does not affect correctness.
 * @throws INVALID_SETTINGS
 */
export function twoTierRecordStore<R extends DedupRecord = DedupRecord>(
  parts: TwoTierParts<R>,
): RecordStore<R> {
  parts = checkedParts('twoTierRecordStore', parts, { fast: 'doneCache', truth: 'records' });
  const { fast, truth, log, fastTimeoutMs = 250 } = parts;
  const { clock } = parts.system;
  if (!Number.isInteger(fastTimeoutMs) || fastTimeoutMs < 1 || fastTimeoutMs > 10_000)
    throw new ToolkitError(
      'INVALID_SETTINGS',
      `fastTimeoutMs is ${fastTimeoutMs}; it must be a whole number from 1 to 10000`,
    );
  /**
   * The cache's clock minus the local clock, measured when a response arrives so that it is never
   * overestimated.
   */
  let aheadMs: number | undefined;
  let quietUntilMs = Number.NEGATIVE_INFINITY;

  const unlessDown = async <T>(call: string, work: Promise<T>): Promise<T | undefined> => {
    try {
      return await withTimeout(clock, fastTimeoutMs, 'the fast tier', work);
    } catch (error) {
      const nowMs = clock.monotonicMs();
      if (nowMs >= quietUntilMs) {
        quietUntilMs = nowMs + warnEveryMs;
        log.warn({ call, reason: textOf(error) }, 'fast tier unavailable; continuing without it');
      }
      return undefined;
    }
  };

  /**
   * Finds an unexpired `done` record with the same content. Only the authoritative store decides
   * conflicts.
   */
  const knownDone = async (key: string, { fingerprint }: R): Promise<Stored<R> | undefined> => {
    const answer = await unlessDown('get', fast.get(key));
    if (!answer) return undefined;
    aheadMs = answer.nowMs - clock.monotonicMs();
    const { stored } = answer;
    if (
      stored?.record.v !== 1 ||
      stored.record.state !== 'done' ||
      stored.record.fingerprint !== fingerprint
    )
      return undefined;
    return stored.nowMs < stored.writtenAtMs + stored.record.ttlMs
      ? { ...stored, version: fastVersion }
      : undefined;
  };

  return {
    get: (key) => truth.get(key),
    async put(key, record, expected, keepMs): Promise<PutResult<R>> {
      if (expected === fastVersion) return { conflict: await truth.get(key) };
      if (expected === 'absent' && record.state === 'running') {
        const conflict = await knownDone(key, record);
        if (conflict) return { conflict };
      }
      const sentAtMs = clock.monotonicMs();
      const result = await truth.put(key, record, expected, keepMs);
      if ('conflict' in result) return result;
      // Count the TTL from before the authoritative write, so that the cache entry never outlives
      // the record.
      if (record.state === 'done' && aheadMs !== undefined)
        await unlessDown('keep', fast.keep(key, record, sentAtMs + aheadMs));
      // Overwrites a `done` entry from before a redrive, and blocks any write of that entry that is
      // still in flight.
      if (record.state === 'failed') await unlessDown('keep', fast.keep(key, record, 'now'));
      return result;
    },
  };
}
