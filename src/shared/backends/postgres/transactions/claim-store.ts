import type { RecordStore } from '../../../core/ports.ts';
import { pause } from '../../../core/time.ts';
import type { DedupRecord } from '../../../dedup/decide.ts';
import { sqlState, sqlStateOf } from '../decide.ts';
import { recordStoreOver, sharePuts } from '../records.ts';
import { defaultLockTimeout, lockTimeoutMs, type Server, sharedWait } from '../server.ts';
import type { Tables } from '../tables.ts';

/** One timeout may be due to another short lock, such as the lock for extending the table. */
const lockTries = 2;

/** `RowLocks.claims`. */
export function claimStore(server: Server, { dedup }: Tables): RecordStore<DedupRecord> {
  const isNewClaim = ({ state }: DedupRecord, expected = 'absent') =>
    state !== 'done' && expected === 'absent';
  const { get, put } = recordStoreOver(
    server,
    dedup,
    sharePuts(server, dedup, undefined, ({ record, expected }) =>
      isNewClaim(record, expected) ? sharedWait : defaultLockTimeout,
    ),
  );
  /** Stands in for the record that another transaction has not committed yet. */
  const lockedLike = (claim: DedupRecord) => {
    const nowMs = server.clock.nowMs();
    const record = { ...claim, runId: 'locked', leaseMs: server.claims.leaseMs() };
    return { record, version: 'locked', writtenAtMs: nowMs, nowMs };
  };
  return {
    get,
    async put(id, record, expected, keepMs) {
      for (let tries = 1; ; tries++)
        try {
          return await put(id, record, expected, keepMs);
        } catch (error) {
          if (sqlStateOf(error) !== sqlState.lockNotAvailable || !isNewClaim(record, expected))
            throw error;
          const conflict = await get(id);
          if (conflict || tries === lockTries) return { conflict: conflict ?? lockedLike(record) };
          await pause(server.system.clock, lockTimeoutMs);
        }
    },
  };
}
