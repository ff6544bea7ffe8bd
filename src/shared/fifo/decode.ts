import { ToolkitError } from '../core/errors.ts';
import type { Clock, RecordStore, Stored } from '../core/ports.ts';
import { refuseUnreadable } from '../core/records.ts';
import { withStoreTimeouts } from '../core/time.ts';
import { decodedPhase } from '../execution/decide.ts';
import { type Cursor, freshCursor } from './cursor.ts';
import type { FifoStore } from './store.ts';

const defaults: Cursor = { ...freshCursor(Number.NaN, Number.NaN), start: 1 };
const numbers = Object.keys(defaults).filter(
  (name) => name !== 'v' && typeof Reflect.get(defaults, name) === 'number',
);

/**
 * Validates a stored cursor, and gives it today's shape. The result is written back, so the previous
 * release must be able to read it.
 * @throws RECORD_UNREADABLE if a later version wrote the cursor, or it is corrupt
 */
export function decodeCursor(stored: Stored<Partial<Cursor>>, key: string): Stored<Cursor> {
  refuseUnreadable(stored.record, `the cursor ${key}`);
  const record = { ...defaults, ...stored.record, ...decodedPhase(stored.record) };
  const { skipped, recent, runId, opId, blocked, rewind, epoch, round, started } = record;
  const fieldOf = (name: string) => Reflect.get(record, name);
  const unfit = numbers.find((name) => !Number.isSafeInteger(fieldOf(name)) || fieldOf(name) < 0);
  const hasLists = Array.isArray(skipped) && Array.isArray(recent);
  const hasIds = typeof runId === 'string' && typeof opId === 'string';
  if (unfit || !hasLists || !hasIds || typeof blocked !== 'object')
    throw new ToolkitError(
      'RECORD_UNREADABLE',
      `the cursor ${key} has ${unfit ? `${unfit} ${fieldOf(unfit)}` : 'fields of other forms'}`,
    );
  if (!rewind) return { ...stored, record };
  // A stored cursor may keep the rewind of another epoch or round, and `undo` after a run has started.
  const { undo: _, ...used } = rewind;
  const isStale = rewind.epoch !== epoch || rewind.round !== round;
  record.rewind = isStale ? null : started === 0 ? rewind : used;
  return { ...stored, record };
}

/** The store as the engine and the commands use it: it decodes each cursor that it reads by key. */
export function decodingCursors(store: FifoStore): FifoStore {
  const decoding = (records: RecordStore<Cursor>): RecordStore<Cursor> => ({
    async get(key) {
      const stored = await records.get(key);
      return stored && decodeCursor(stored, key);
    },
    async put(key, ...write) {
      const result = await records.put(key, ...write);
      return 'conflict' in result && result.conflict
        ? { conflict: decodeCursor(result.conflict, key) }
        : result;
    },
  });
  const withCursor = async <Found extends { readonly cursor: Stored<Cursor> | undefined }>(
    key: string,
    looking: Promise<Found>,
  ): Promise<Found> => {
    const found = await looking;
    return { ...found, cursor: found.cursor && decodeCursor(found.cursor, key) };
  };
  const lookUpTo = store.lookUpTo?.bind(store);
  const reads: Partial<FifoStore> = {
    ...decoding(store),
    beside: (change) => decoding(store.beside(change)),
    look: (key, position) => withCursor(key, store.look(key, position)),
    ...(lookUpTo && { lookUpTo: (key, ...rest) => withCursor(key, lookUpTo(key, ...rest)) }),
  };
  // The store may be a proxy, whose members a spread omits.
  return Object.assign(Object.create(store), reads);
}

/** `decodingCursors`, with a timeout on every store call. */
export const timedCursors = (store: FifoStore, clock: Clock, timeoutMs: number): FifoStore =>
  decodingCursors(withStoreTimeouts(store, clock, timeoutMs));
