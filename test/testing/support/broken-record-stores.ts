import type { RecordStore, Revised, Stored, Version } from '../../../src/shared/core/ports.ts';
import type { Broken } from '../../support/fakes/broken-stores.ts';

type Store = RecordStore<Revised>;

/** What is read goes through a change. */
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

/** Versions are made of the record. */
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

/** Records are gone once they were kept for so long. */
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

/** Looks first and writes then, as a store without a transaction. */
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

/** Instants without their milliseconds. */
const inSeconds = (name: string, value: unknown) =>
  name.endsWith('Ms') ? Math.floor(Number(value) / 1_000) * 1_000 : value;

const kept = (howLong: string) =>
  `what is kept ${howLong} stays, and tells its age by the store's own clock`;

const broken: readonly Broken<Store>[] = [
  [
    'a key that was never written holds an empty record',
    'a key that was never written holds nothing',
    ({ get }) => ({ get: async (key) => (await get(key)) ?? ({ record: {} } as Stored<Revised>) }),
  ],
  [
    'instants are kept in seconds',
    'what is written reads back as it was, instants to the millisecond',
    (store) =>
      reading(store, (stored) => ({
        ...stored,
        record: JSON.parse(JSON.stringify(stored.record), inSeconds),
      })),
  ],
  [
    'the loser of a put is not told what is stored',
    'a put where something is stored is refused and told what',
    ({ put }) => ({
      async put(...args) {
        const result = await put(...args);
        return 'version' in result ? result : { conflict: undefined };
      },
    }),
  ],
  [
    'a put with an old version is applied',
    'a put with the version read replaces the record, and the version read before is over',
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
    'a put with a version where nothing is stored is refused and told nothing',
    ({ get, put }) => ({
      put: async (key, record, expected, keepMs) =>
        put(key, record, (await get(key)) ? expected : 'absent', keepMs),
    }),
  ],
  [
    'a version is a digest of what the record says, whatever its revision',
    'a put whose answer was lost lands late and changes nothing, though others have written what was there before',
    (store) => versioned(store, ({ runId }) => runId),
  ],
  [
    'versions are counted from 1 for each record',
    'a version never comes again: not with another record either, such as one that is made anew under its key',
    (store) => versioned(store, ({ rev }) => String(rev)),
  ],
  ['two claims at once both win', 'of 50 puts at once where nothing is stored, one wins', racing],
  [
    'of two updates at once one is lost',
    'loses no update when 10 writers raise one record at once',
    racing,
  ],
  [
    'a record is written field by field',
    'a record is read whole while it is written',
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
    'a record is as old as its read',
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
    'a write that changes only rev begins the age anew',
    (store) => {
      const first = new Map<string, number>();
      return reading(store, (stored, key) => {
        first.set(key, first.get(key) ?? stored.writtenAtMs);
        return { ...stored, writtenAtMs: first.get(key) ?? 0 };
      });
    },
  ],
  [
    'a put takes what is over for absent, though it is read',
    'what is over is in the way of a put for as long as it is read',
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
    'a get hides what is over, and a put finds it in its way',
    'what is over is in the way of a put for as long as it is read',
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

/** Each breaks a promise of `RecordStore`, whatever else the store does and its records hold. */
export const brokenRecordStores = <S>(): readonly Broken<S>[] =>
  broken as unknown as readonly Broken<S>[];
