import { errorCodeOf } from '../../../src/shared/core/errors.ts';
import type { DeadLetters, RecordStore } from '../../../src/shared/core/ports.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { FifoStore } from '../../../src/shared/fifo/store.ts';
import type { RelayLease } from '../../../src/shared/outbox/decide.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';

/** What a control does without. */
export type Protection =
  | 'the outbox'
  | 'the lease of the relay'
  | 'the version of the cursor'
  | 'the look behind the head'
  | 'the park in the commit'
  | 'parking'
  | 'the claim of a command'
  | 'the version in a command'
  | 'the letter of a skipped number'
  | 'the memory of skipped numbers';

/** Numbers are given, and nothing remembers what for. */
export const unprotectedStreams = (
  streams: StreamStore,
  without: Protection | 'nothing',
): StreamStore =>
  without === 'the outbox'
    ? {
        ...streams,
        append: (stream, numbering) => streams.append(stream, { ...numbering, entries: [] }),
        markPublished: async () => {},
      }
    : streams;

/** Every relay gets every stream. */
export const unprotectedLeases = (
  leases: RecordStore<RelayLease>,
  without: Protection | 'nothing',
): RecordStore<RelayLease> =>
  without === 'the lease of the relay'
    ? { get: async () => undefined, put: async () => ({ version: 'any' }) }
    : leases;

/** Whatever is there is written over. */
function blindFifo(store: FifoStore): FifoStore {
  const blind = (cursors: RecordStore<Cursor>): RecordStore<Cursor> => ({
    get: cursors.get,
    async put(key, record, expected, keepMs) {
      // Until it is applied: after an error the caller would read the cursor, and notice the other
      // writer after all.
      for (;;) {
        const found = expected === 'absent' ? undefined : await cursors.get(key);
        const result = await cursors
          .put(key, record, found?.version ?? expected, keepMs)
          .catch((error: unknown) => {
            if (errorCodeOf(error) !== 'STORE_UNAVAILABLE') throw error;
          });
        if (result && ('version' in result || !found)) return result;
      }
    },
  });
  return { ...store, ...blind(store), beside: (change) => blind(store.beside(change)) };
}

type CommandPorts = { readonly store: FifoStore; readonly deadLetters: DeadLetters };

/** What an operator's commands work with. */
export function unprotectedCommands(
  { store, deadLetters }: CommandPorts,
  without: Protection | 'nothing',
): CommandPorts {
  switch (without) {
    case 'the claim of a command':
      // Claims are written by themselves, and the command with what leaves the park.
      return {
        deadLetters,
        store: { ...store, put: async (_, __, expected) => ({ version: expected }) },
      };
    case 'the version in a command':
      return { deadLetters, store: blindFifo(store) };
    case 'the letter of a skipped number':
      return { deadLetters: { publish: async () => {} }, store };
    case 'the memory of skipped numbers': {
      // What was done lately tells most of them, too.
      const beside: FifoStore['beside'] = (change) => ({
        get: store.get,
        put: (key, record, ...rest) =>
          store.beside(change).put(key, { ...record, skipped: [], recent: [] }, ...rest),
      });
      return { deadLetters, store: { ...store, beside } };
    }
    default:
      return { deadLetters, store };
  }
}

export function unprotectedFifo(store: FifoStore, without: Protection | 'nothing'): FifoStore {
  switch (without) {
    case 'the version of the cursor':
      return blindFifo(store);
    case 'the look behind the head':
      return { ...store, look: async () => ({ cursor: undefined, parked: undefined }) };
    case 'the park in the commit':
      return {
        ...store,
        beside: (change) => ({
          get: store.get,
          async put(...args) {
            if (change.park) return store.beside(change).put(...args);
            for (const place of change.unpark) await store.unpark(place);
            return store.put(...args);
          },
        }),
      };
    default:
      return store;
  }
}
