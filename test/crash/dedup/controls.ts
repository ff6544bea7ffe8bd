import type { Transaction } from '@google-cloud/firestore';
import type { Clock, RecordStore, Stored, System } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { InboxStore } from '../../../src/shared/dedup/inbox.ts';

/** What a control does without. */
export type Protection =
  | 'the claim'
  | 'the ack after the handler'
  | 'done at the end alone'
  | 'the clock of the store'
  | 'the version at the end'
  | 'a new revision for each write'
  | 'the look at the clock'
  | 'the marker of the inbox';

type Store = RecordStore<DedupRecord>;

/**
 * A store without one protection of the protocol; as it is where the protection is no matter of the
 * store.
 */
export function unprotected(store: Store, without: Protection | 'nothing', clock: Clock): Store {
  switch (without) {
    case 'done at the end alone':
      return {
        ...store,
        put: (key, record, expected, keepMs) =>
          store.put(key, { ...record, state: 'done' }, expected, keepMs),
      };
    case 'the clock of the store': {
      const byOwnClock = (stored: Stored<DedupRecord> | undefined) =>
        stored && { ...stored, nowMs: clock.nowMs() };
      return {
        get: async (key) => byOwnClock(await store.get(key)),
        put: async (key, record, expected, keepMs) => {
          const result = await store.put(key, record, expected, keepMs);
          return 'conflict' in result ? { conflict: byOwnClock(result.conflict) } : result;
        },
      };
    }
    case 'the version at the end':
      return {
        ...store,
        put: async (key, record, expected, keepMs) => {
          const found = record.state === 'done' ? await store.get(key) : undefined;
          return store.put(key, record, found?.version ?? expected, keepMs);
        },
      };
    case 'a new revision for each write': {
      // Each write counts on from the one before it that is known to be there, and its caller knows
      // it by the revision that it gave.
      const revs = new Map<string, number>();
      return {
        get: store.get,
        put: async (key, record, expected, keepMs) => {
          const before = revs.get(expected);
          const sent = before === undefined ? record : { ...record, rev: before + 1 };
          const result = await store.put(key, sent, expected, keepMs);
          if ('version' in result) revs.set(result.version, sent.rev);
          if (!('conflict' in result) || result.conflict?.record.rev !== sent.rev) return result;
          return {
            conflict: {
              ...result.conflict,
              record: { ...result.conflict.record, rev: record.rev },
            },
          };
        },
      };
    }
    default:
      return store;
  }
}

/** A clock that stands still while its process does. */
export function unprotectedClock(system: System, without: Protection | 'nothing'): System {
  if (without !== 'the look at the clock') return system;
  const { clock } = system;
  const atMs = clock.monotonicMs();
  return { ...system, clock: { ...clock, monotonicMs: () => atMs } };
}

/** Without the marker each delivery writes one that no other delivery reads. */
export const unprotectedInbox = (
  store: InboxStore<Transaction>,
  without: Protection | 'nothing',
  { randomId }: System,
): InboxStore<Transaction> => ({
  ...store,
  transact: (key, work, keepMs) =>
    store.transact(
      without === 'the marker of the inbox' ? `${key}~${randomId()}` : key,
      work,
      keepMs,
    ),
});
