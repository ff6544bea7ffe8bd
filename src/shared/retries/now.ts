import { hash } from '../core/message.ts';
import type { PayloadRef, RecordStore, Stored } from '../core/ports.ts';
import { refuseUnreadable, type Settled, settledGet, settledPut } from '../core/records.ts';
import type { RetryOwner } from '../dead-letters/store.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import { retryAtOf } from '../dedup/retrying.ts';
import { consumerScope, recordIdOf } from '../dedup/run.ts';
import { loadCopy } from './copies.ts';
import { isHeld, retryIdOf } from './decide.ts';
import {
  type RetryNowRefusal,
  type RetryNowRequest,
  retryNowRefusal,
  retryNowRefusalOf,
} from './decide-now.ts';
import type { WaitParts } from './parts.ts';
import { recordCopy } from './record.ts';
import type { RetryRecord } from './store.ts';

type RetryNowParts = Omit<WaitParts, 'owner'> & { readonly records: RecordStore<DedupRecord> };

/**
 * Makes the next attempt of a message without a stream due. The attempt claims the key like any
 * delivery, so the message is still done once, however often this is called and whenever Pub/Sub
 * redelivers it. A call that has failed may be repeated.
 * @returns who is to run it
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function requestRetry(
  given: RetryNowParts,
  { consumer, key, attempts }: RetryNowRequest,
): Promise<RetryOwner | RetryNowRefusal> {
  const keyParts = { ...given, store: given.records };
  const recordId = recordIdOf(consumerScope(consumer), hash(key));
  let seen = attempts;
  for (let current = await settledGet(keyParts, recordId); ; ) {
    const refused = retryNowRefusalOf(current, seen);
    if (refused || !current) return refused ?? retryNowRefusal('unknown');
    const { record, version } = current;
    const { subscription = '', copy } = record.retrying ?? {};
    const parts = { ...given, owner: { consumer, subscription } };
    if (copy) return (await requestCopy(parts, copy)) ? parts.owner : retryNowRefusal('not-stored');
    const id = retryIdOf(parts.owner, record);
    const stored = await settledGet(parts, id);
    if (!stored) return retryNowRefusal('not-stored', retryAtOf(current));
    if (retryAtOf(current) !== undefined) {
      // Any write ends the wait of the dedup record. It comes first, or the stored retry would only
      // be told to wait again.
      const ended = { ...record, rev: record.rev + 1, runId: given.system.randomId() };
      const put = await settledPut(keyParts, recordId, ended, version, record.ttlMs);
      if (put.kind === 'lost') {
        [current, seen] = [put.current, record.attempts];
        continue;
      }
    }
    return (await makeDue(parts, id, stored)) ? parts.owner : retryNowRefusal('running');
  }
}

async function requestCopy(parts: WaitParts, ref: PayloadRef): Promise<boolean> {
  const message = await loadCopy(parts.payloads, ref);
  if (message) await recordCopy(parts, message);
  return message !== undefined;
}

/** @returns false if a process holds the stored retry */
async function makeDue(parts: WaitParts, id: string, first: Stored<RetryRecord>): Promise<boolean> {
  for (let current: Stored<RetryRecord> | undefined = first; current; ) {
    const record: RetryRecord = current.record;
    refuseUnreadable(record, `the retry ${id}`);
    if (isHeld(current)) return false;
    const nowMs = Math.floor(current.nowMs);
    const times = {
      dueAtMs: nowMs,
      waitsUntilMs: nowMs,
      agedFromMs: Math.min(record.agedFromMs, nowMs),
    };
    const due: RetryRecord = {
      ...record,
      ...times,
      rev: record.rev + 1,
      runId: '',
      opId: parts.system.randomId(),
    };
    const put: Settled<RetryRecord> = await settledPut(parts, id, due, current.version, 'forever');
    // After a lost response a process may have taken the retry already, which is what was asked
    // for.
    if (put.kind === 'applied' || put.current?.record.waitsUntilMs !== record.waitsUntilMs) break;
    ({ current } = put);
  }
  return true;
}
