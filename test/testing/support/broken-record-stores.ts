import type { RecordStore, Revised, Stored, Version } from '../../../src/shared/core/ports.ts';
import type { Broken } from '../../support/fakes/broken-stores.ts';

type Store = RecordStore<Revised>;

/** Wraps a store so that `change` alters every record that is read. */
const reading = (
  store: Store,
  change: (stored: Stored<Revised>, key: string) => Stored<Revised> | undefined,
): Store => ({
  async get(key) {
    const stored = await store.get(key);
    return stored && change(stored, key);
  },
  async put(key, ...rest) {
    const result = await store.put(key, ...rest);
    return 'version' in result
      ? result
      : { conflict: result.conflict && change(result.conflict, key) };
  },
});

/** Wraps a store so that versions are derived from the record's content. */
const versioned = (store: Store, versionOf: (record: Revised) => Version): Store => {
  const { get, put } = reading(store, (stored) => ({
    ...stored,
    version: versionOf(stored.record),
  }));
  return {
    get,
    async put(key, record, expected, keepMs) {
      const stored = await store.get(key);
      const isExpected = stored && versionOf(stored.record) === expected;
      const result = await put(key, record, isExpected ? stored.version : expected, keepMs);
      return 'version' in result ? { version: versionOf(record) } : result;
    },
  };
};

/** Wraps a store so that records expire after the time that `keptMs` returns. */
const keeping = (store: Store, keptMs: (keepMs: number | 'forever') => number): Store => {
  const kept = new Map<string, number>();
  const { get, put } = reading(store, (stored, key) =>
    stored.nowMs >= stored.writtenAtMs + (kept.get(key) ?? 0) ? undefined : stored,
  );
  return {
    get,
    put(key, record, expected, keepMs) {
      kept.set(key, keptMs(keepMs));
      return put(key, record, expected, keepMs);
    },
  };
};

/** Wraps a store so that the version check and the write are not atomic. */
const racing = (store: Store): Store => ({
  get: store.get,
  async put(key, record, expected, keepMs) {
    const seen = await store.get(key);
    if ((seen?.version ?? 'absent') !== expected) return { conflict: seen };
    for (;;) {
      const result = await store.put(
        key,
        record,
        (await store.get(key))?.version ?? 'absent',
        keepMs,
      );
      if ('version' in result) return result;
    }
  },
});

/** Rounds the values of fields that end in `Ms` down to whole seconds. */
const inSeconds = (name: string, value: unknown) =>
  name.endsWith('Ms') ? Math.floor(Number(value) / 1_000) * 1_000 : value;

const kept = (howLong: string) =>
  `a record that is kept ${howLong} stays readable, with a constant write time from the store's clock`;

const broken: readonly Broken<Store>[] = [
  [
    'a key that was never written holds an empty record',
    'a key that was never written holds nothing',
    ({ get }) => ({ get: async (key) => (await get(key)) ?? ({ record: {} } as Stored<Revised>) }),
  ],
  [
    'instants are kept in seconds',
    'a record is read back unchanged, with timestamps to the millisecond',
    (store) =>
      reading(store, (stored) => ({
        ...stored,
        record: JSON.parse(JSON.stringify(stored.record), inSeconds),
      })),
  ],
  [
    'a conflict omits the stored record',
    'a put that expects no record returns a conflict with the existing record',
    ({ put }) => ({
      async put(...args) {
        const result = await put(...args);
        return 'version' in result ? result : { conflict: undefined };
      },
    }),
  ],
  [
    'a put with an old version is applied',
    'a put with the current version replaces the record, and a put with a stale version conflicts',
    ({ get, put }) => ({
      put: async (key, record, expected, keepMs) =>
        put(
          key,
          record,
          expected === 'absent' ? expected : ((await get(key))?.version ?? expected),
          keepMs,
        ),
    }),
  ],
  [
    'a put with a version inserts what is not there',
    'a put that expects a version of a missing record conflicts and stores nothing',
    ({ get, put }) => ({
      put: async (key, record, expected, keepMs) =>
        put(key, record, (await get(key)) ? expected : 'absent', keepMs),
    }),
  ],
  [
    'a version is a digest of what the record says, whatever its revision',
    'a delayed put with a stale version conflicts, even if the record has its earlier content again',
    (store) => versioned(store, ({ runId }) => runId),
  ],
  [
    'versions are counted from 1 for each record',
    'a new record does not reuse the version of another record',
    (store) => versioned(store, ({ rev }) => String(rev)),
  ],
  [
    'two claims at once both win',
    'exactly one of 50 concurrent puts creates a missing record',
    racing,
  ],
  [
    'of two updates at once one is lost',
    'no update is lost when 10 writers increment one record concurrently',
    racing,
  ],
  [
    'a record is written field by field',
    'a read during a write never returns a partly written record',
    (store) => {
      const runs = new Map<string, string>();
      const { get } = reading(store, (stored, key) => ({
        ...stored,
        record: { ...stored.record, runId: runs.get(key) ?? '' },
      }));
      return {
        get,
        async put(key, record, ...rest) {
          const result = await store.put(key, record, ...rest);
          await Promise.resolve();
          if ('version' in result) runs.set(key, record.runId);
          return result;
        },
      };
    },
  ],
  [
    'a minute is kept as 60 ms',
    kept('for a minute'),
    (store) =>
      keeping(store, (keepMs) =>
        keepMs === 'forever' ? Number.POSITIVE_INFINITY : keepMs / 1_000,
      ),
  ],
  [
    '`forever` is kept for no time',
    kept('for ever'),
    (store) => keeping(store, (keepMs) => (keepMs === 'forever' ? 0 : keepMs)),
  ],
  [
    'the write time is the time of the read',
    kept('for a minute'),
    (store) => reading(store, (stored) => ({ ...stored, writtenAtMs: stored.nowMs })),
  ],
  [
    'a record was written after it is read',
    kept('for a minute'),
    (store) => reading(store, (stored) => ({ ...stored, writtenAtMs: stored.writtenAtMs + 5_000 })),
  ],
  [
    "the store's clock stands still",
    kept('for a minute'),
    (store) => reading(store, (stored) => ({ ...stored, nowMs: stored.writtenAtMs })),
  ],
  [
    'a record is dated by its first write',
    'a write that changes only rev updates the write time',
    (store) => {
      const first = new Map<string, number>();
      return reading(store, (stored, key) => {
        first.set(key, first.get(key) ?? stored.writtenAtMs);
        return { ...stored, writtenAtMs: first.get(key) ?? 0 };
      });
    },
  ],
  [
    'put treats an expired record as missing, although get returns the record',
    'get and put agree on whether an expired record still exists',
    ({ get, put }) => {
      const over = new Set<string>();
      return {
        async put(key, record, expected, keepMs) {
          const version = over.has(key) ? (await get(key))?.version : undefined;
          if (keepMs === 1) over.add(key);
          return put(key, record, version ?? expected, keepMs);
        },
      };
    },
  ],
  [
    'get hides an expired record, although put conflicts with the record',
    'get and put agree on whether an expired record still exists',
    ({ get, put }) => {
      const over = new Set<string>();
      return {
        get: async (key) => (over.has(key) ? undefined : get(key)),
        put(key, record, expected, keepMs) {
          if (keepMs === 1) over.add(key);
          return put(key, record, expected, keepMs);
        },
      };
    },
  ],
  [
    'keys are compared without their case',
    'keys that differ only in case or in a separator are different',
    ({ get, put }) => ({
      get: (key) => get(key.toLowerCase()),
      put: (key, ...rest) => put(key.toLowerCase(), ...rest),
    }),
  ],
];

/** Stores that each violate one guarantee of `RecordStore`, for any store or record type. */
export const brokenRecordStores = <S>(): readonly Broken<S>[] =>
  broken as unknown as readonly Broken<S>[];
