import type { RedisStore } from '../../../src/shared/backends/redis/store.ts';
import type { PutResult, RecordStore, Stored } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DuplicatesHour } from '../../../src/shared/dedup/duplicates.ts';
import type { DoneCache } from '../../../src/shared/dedup/two-tier.ts';

type Kept = Pick<Stored<DedupRecord>, 'record' | 'version' | 'writtenAtMs'> & {
  readonly endsAtMs: number;
};

/**
 * A Redis that can lose data: each record has a time to live, and a failover undoes the latest
 * writes.
 */
export type SimulatedRedis = {
  readonly records: RecordStore<DedupRecord>;
  readonly done: DoneCache;
  readonly counts: Pick<RedisStore, 'duplicates' | 'duplicatesIn'>;
  /** Simulates a failover that loses all writes since `sinceMs`. */
  forget(sinceMs: number): void;
};

export function createRedis(nowMs: () => number): SimulatedRedis {
  const records = new Map<string, Kept>();
  const done = new Map<string, Kept>();
  const hours = new Map<string, DuplicatesHour>();
  const storedIn = (kept: Map<string, Kept>, key: string): Stored<DedupRecord> | undefined => {
    const there = kept.get(key);
    return there && there.endsAtMs > nowMs()
      ? { ...there, record: { ...there.record }, nowMs: nowMs() }
      : undefined;
  };
  const write = (
    kept: Map<string, Kept>,
    key: string,
    record: DedupRecord,
    writtenAtMs: number,
    keepMs: number,
  ): string => {
    const version = `${record.rev}.${record.runId}`;
    kept.set(key, { record: { ...record }, version, writtenAtMs, endsAtMs: writtenAtMs + keepMs });
    return version;
  };
  return {
    records: {
      get: async (key) => storedIn(records, key),
      async put(key, record, expected, keepMs): Promise<PutResult<DedupRecord>> {
        const there = storedIn(records, key);
        if ((there?.version ?? 'absent') !== expected) return { conflict: there };
        return {
          version: write(
            records,
            key,
            record,
            nowMs(),
            keepMs === 'forever' ? Number.POSITIVE_INFINITY : keepMs,
          ),
        };
      },
    },
    done: {
      get: async (key) => ({ nowMs: nowMs(), stored: storedIn(done, key) }),
      async keep(key, record, writtenAtMs) {
        const there = storedIn(done, key);
        if (!there || there.record.rev < record.rev)
          write(done, key, record, writtenAtMs === 'now' ? nowMs() : writtenAtMs, record.ttlMs);
      },
    },
    counts: {
      duplicates: async (hour) => void hours.set(`${hour.counter} ${hour.hourAtMs}`, hour),
      duplicatesIn: async (atMs) => [...hours.values()].filter(({ hourAtMs }) => hourAtMs === atMs),
    },
    forget(sinceMs) {
      for (const kept of [records, done])
        for (const [key, { writtenAtMs }] of kept) if (writtenAtMs >= sinceMs) kept.delete(key);
    },
  };
}
