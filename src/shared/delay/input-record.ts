import { hash } from '../core/message.ts';
import type { RecordStore } from '../core/ports.ts';
import { versionOrAbsent } from '../core/records.ts';
import type { ReleaseRecord } from './release-record.ts';

// A record in the store of release records says that a delay function reads a topic (**wire**).

const keyOf = (topic: string): string => hash(`input ${topic}`);

export const renewInputEveryMs = 86_400_000;
/** A record of this age belongs to a delay function that was removed. */
const staleAfterMs = 30 * renewInputEveryMs;

/** @throws STORE_UNAVAILABLE */
export async function isDelayInput(store: RecordStore<ReleaseRecord>, topic: string) {
  const stored = await store.get(keyOf(topic));
  return stored !== undefined && stored.nowMs - stored.writtenAtMs < staleAfterMs;
}

/** Any number of instances may call this at once. @throws STORE_UNAVAILABLE */
export async function recordDelayInput(store: RecordStore<ReleaseRecord>, topic: string) {
  const stored = await store.get(keyOf(topic));
  if (stored && stored.nowMs - stored.writtenAtMs < renewInputEveryMs) return;
  const record = { v: 1, rev: (stored?.record.rev ?? 0) + 1, runId: '', topic } as const;
  await store.put(keyOf(topic), record, versionOrAbsent(stored), 'forever');
}
