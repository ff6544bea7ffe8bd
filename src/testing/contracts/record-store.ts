import assert from 'node:assert/strict';
import type { PutResult, RecordStore, Revised, Stored, Version } from '../../shared/core/ports.ts';
import { pause, system } from '../../shared/core/time.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { assertStored, type ContractHooks, downTests, type OpenStore } from './contract.ts';

/**
 * Registers a test for each guarantee of `RecordStore`. The keys are new in each run, so the store
 * may hold other records.
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * recordStoreContract({ test }, () => postgresStore(pool));
 */
export function recordStoreContract(
  hooks: ContractHooks,
  open: OpenStore<RecordStore<DedupRecord>>,
  openDown?: OpenStore<RecordStore<DedupRecord>>,
): void {
  recordTests(hooks, open, openDown, dedupRecordOf);
}

/** A dedup record with the kinds of values that a store might lose or alter. */
export const dedupRecordOf = (runId: string, rev: number): DedupRecord => ({
  v: 1,
  rev,
  state: 'running',
  runId,
  attempts: 2,
  leaseMs: 500,
  ttlMs: 60_000,
  key: 'k',
  fingerprint: 'f',
  supersedes: null,
  seqRef: { stream: 's', epoch: 100, sequence: 7 },
  messageId: 'm1',
  originId: 'm1',
  firstSeenAtMs: 1_769_853_000_123,
  result: 'grüße\n"quoted"',
  failure: { name: 'Error', code: '', place: 'charge.js:7', failedAtMs: 1_769_853_000_456 },
});

type Keep = number | 'forever';
const keepMs = 60_000;
/** The tolerance for a record's age. A store may derive the age from a rounded remaining TTL. */
export const roundedMs = 2;
/** Long enough for a record to expire in a store that mistakes `keepMs` for microseconds. */
const laterMs = 65;

/**
 * Registers the record-store tests. The contracts of stores that extend `RecordStore` reuse them.
 */
export function recordTests<R extends Revised>(
  hooks: ContractHooks,
  open: OpenStore<RecordStore<R>>,
  openDown: OpenStore<RecordStore<R>> | undefined,
  recordOf: (runId: string, rev: number) => R,
): void {
  const { test } = hooks;
  const newKey = () => `contract~${system.randomId()}`;
  /** Opens a store, with a helper that writes the record of a new key. */
  const begin = async () => {
    const [store, key] = [await open(), newKey()];
    const put = (runId: string, rev: number, expected: Version | 'absent', kept: Keep = keepMs) =>
      store.put(key, recordOf(runId, rev), expected, kept);
    return { store, key, put };
  };
  /** Like `begin`, but the key holds revision 1 of the run `a`. */
  const holding = async () => {
    const begun = await begin();
    return { ...begun, version: written(await begun.put('a', 1, 'absent')) };
  };

  test('a key that was never written holds nothing', async () => {
    const store = await open();
    assert.equal(await store.get(newKey()), undefined);
  });

  test('a record is read back unchanged, with timestamps to the millisecond', async () => {
    const { store, key, version } = await holding();
    const stored = await store.get(key);
    assertStored(stored?.record, recordOf('a', 1));
    assert.equal(stored?.version, version);
  });

  test('a put that expects no record returns a conflict with the existing record', async () => {
    const { store, key, put, version } = await holding();
    const conflict = refused(await put('b', 1, 'absent'));
    assertStored(conflict?.record, recordOf('a', 1));
    assert.equal(conflict?.version, version);
    assertStored((await store.get(key))?.record, recordOf('a', 1));
  });

  test('a put with the current version replaces the record, and a put with a stale version conflicts', async () => {
    const { store, key, put, version: first } = await holding();
    const second = written(await put('a', 2, first));
    assertStored(refused(await put('c', 2, first))?.record, recordOf('a', 2));
    const stored = await store.get(key);
    assertStored(stored?.record, recordOf('a', 2));
    assert.equal(stored?.version, second);
  });

  test('a put that expects a version of a missing record conflicts and stores nothing', async () => {
    const { store, key, put } = await begin();
    const version = written(await store.put(newKey(), recordOf('a', 1), 'absent', keepMs));
    assert.equal(refused(await put('a', 2, version)), undefined);
    assert.equal(await store.get(key), undefined);
  });

  test('a delayed put with a stale version conflicts, even if the record has its earlier content again', async () => {
    const { store, key, put, version: first } = await holding();
    const second = written(await put('b', 2, first));
    const third = written(await put('a', 3, second));
    for (const expected of ['absent', first, second])
      assertStored(refused(await put('late', 2, expected))?.record, recordOf('a', 3));
    assert.equal((await store.get(key))?.version, third);
  });

  test('a new record does not reuse the version of another record', async () => {
    const { store, put } = await begin();
    const before = written(await store.put(newKey(), recordOf('before', 1), 'absent', keepMs));
    written(await put('anew', 1, 'absent'));
    assertStored(refused(await put('late', 2, before))?.record, recordOf('anew', 1));
  });

  test('exactly one of 50 concurrent puts creates a missing record', async () => {
    const { store, key, put } = await begin();
    const runs = Array.from({ length: 50 }, (_, index) => `run-${index}`);
    const results = await Promise.all(runs.map((runId) => put(runId, 1, 'absent')));
    const winners = runs.filter((_, index) => 'version' in (results[index] ?? {}));
    assert.equal(winners.length, 1);
    assert.equal((await store.get(key))?.record.runId, winners[0]);
  });

  test('no update is lost when 10 writers increment one record concurrently', async () => {
    const { store, key, put } = await begin();
    await put('start', 0, 'absent', 'forever');
    const raise = async (runId: string) => {
      for (;;) {
        const { record, version } = await there(store, key);
        if ('version' in (await put(runId, record.rev + 1, version, 'forever'))) return;
      }
    };
    await Promise.all(Array.from({ length: 10 }, (_, writer) => raise(`run-${writer}`)));
    assert.equal((await there(store, key)).record.rev, 10);
  });

  test('a read during a write never returns a partly written record', async () => {
    const { store, key, put } = await begin();
    let version = written(await put('run-0', 0, 'absent'));
    for (let rev = 1; rev <= 20; rev++) {
      const [result, ...reads] = await Promise.all([
        put(`run-${rev}`, rev, version),
        ...[1, 2, 3].map(() => there(store, key)),
      ]);
      version = written(result);
      for (const { record } of reads)
        assertStored(record, recordOf(`run-${record.rev}`, record.rev));
    }
  });

  for (const [howLong, kept] of [
    ['for a minute', keepMs],
    ['for ever', 'forever'],
  ] as const) {
    test(`a record that is kept ${howLong} stays readable, with a constant write time from the store's clock`, async () => {
      const { store, key, put } = await begin();
      await put('a', 1, 'absent', kept);
      const first = await dated(store, key);
      await readLater(store, key);
      const later = await dated(store, key);
      assert.ok(
        first.writtenAtMs <= first.nowMs + roundedMs,
        'a record was written after it is read',
      );
      assert.ok(
        Math.abs(later.writtenAtMs - first.writtenAtMs) <= roundedMs,
        'the instant of a write moves',
      );
    });
  }

  test('a write that changes only rev updates the write time', async () => {
    const { store, key, put, version } = await holding();
    const before = await readLater(store, key);
    await put('a', 2, version);
    const { writtenAtMs } = await dated(store, key);
    assert.ok(
      writtenAtMs >= before.nowMs - roundedMs,
      'a write is dated before a read that came before it',
    );
  });

  test('get and put agree on whether an expired record still exists', async () => {
    const [{ store, key, put }, other] = [await begin(), newKey()];
    await put('a', 1, 'absent', 1);
    await store.put(other, recordOf('a', 1), 'absent', keepMs);
    await readLater(store, other);
    const isRead = (await store.get(key)) !== undefined;
    const isInTheWay = 'conflict' in (await put('b', 1, 'absent'));
    assert.deepEqual({ isInTheWay }, { isInTheWay: isRead });
  });

  test('keys that differ only in case or in a separator are different', async () => {
    const { store, key, put } = await begin();
    await put('a', 1, 'absent');
    assert.equal(await store.get(key.toUpperCase()), undefined);
    assert.equal(await store.get(`${key}~`), undefined);
  });

  downTests(hooks, openDown, {
    get: (store) => store.get(newKey()),
    put: (store) => store.put(newKey(), recordOf('a', 1), 'absent', keepMs),
  });
}

export function written<R>(result: PutResult<R>): Version {
  assert.ok('version' in result, 'a put that had to be applied was refused');
  return result.version;
}

/** Asserts that a put was refused, and returns the conflicting record. */
export function refused<R>(result: PutResult<R>): Stored<R> | undefined {
  assert.ok('conflict' in result, 'a put that had to be refused was applied');
  return result.conflict;
}

async function there<R extends Revised>(store: RecordStore<R>, key: string): Promise<Stored<R>> {
  const stored = await store.get(key);
  assert.ok(stored, 'a record that must be kept is gone');
  return stored;
}

/**
 * Reads a record three times, and returns the read with the latest `writtenAtMs`. A store that
 * reads its clock and then the TTL, as Redis 7.0 does, dates a write too early if its process is
 * suspended between those two steps.
 */
async function dated<R extends Revised>(store: RecordStore<R>, key: string): Promise<Stored<R>> {
  const reads = [await there(store, key), await there(store, key), await there(store, key)];
  return reads.reduce((latest, read) => (read.writtenAtMs > latest.writtenAtMs ? read : latest));
}

/** Reads a record repeatedly until the store's clock has advanced by `laterMs`. */
async function readLater<R extends Revised>(
  store: RecordStore<R>,
  key: string,
): Promise<Stored<R>> {
  const { nowMs } = await there(store, key);
  for (let reads = 0; reads < 100; reads++) {
    await pause(system.clock, 5);
    const stored = await there(store, key);
    if (stored.nowMs >= nowMs + laterMs) return stored;
  }
  return assert.fail("the store's clock stands still");
}
