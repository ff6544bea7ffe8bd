import assert from 'node:assert/strict';
import { lazy } from '../../shared/core/lazy.ts';
import type { Version } from '../../shared/core/ports.ts';
import {
  carriedBy,
  type Entry,
  keptAttributesOf,
  type Numbering,
} from '../../shared/outbox/decide.ts';
import {
  entryIdOf,
  type PendingEntry,
  type StreamStore,
  unorderedIdOf,
} from '../../shared/outbox/store.ts';
import { assertStored, type ContractHooks, downTests, type OpenStore } from './contract.ts';

/** A store of streams, and its database's transactions. */
export type StreamsUnderTest<Transaction> = {
  readonly streams: StreamStore<Transaction>;
  /** Runs `work` in a transaction. Commits its writes, or rolls them back if it throws. */
  readonly transact: (work: (transaction: Transaction) => Promise<void>) => Promise<unknown>;
};

const keepMs = 60_000;
/** A time after the due time of every entry. */
const endOfTimeMs = Date.UTC(2100, 0, 1);

const entryOf = (key: string, seq: number, changes: Partial<Entry> = {}): Entry => ({
  v: 1,
  state: 'pending',
  stream: 's',
  epoch: 100,
  seq,
  key,
  topic: 't',
  nextAttemptAtMs: 1_000,
  attempts: 0,
  messageId: null,
  message: {
    data: Buffer.from([0, 255, 128]),
    attributes: { 'ptk-key': key, __x__: 'y' },
    orderingKey: 'o',
  },
  ...changes,
});
const unorderedOf = (key: string) => entryOf(key, 0, { stream: '', epoch: 0 });

/** Builds an append that gives `keys` consecutive sequence numbers, starting at `first`. */
const numberingOf = (
  keys: readonly string[],
  first: number,
  expected: Version | 'absent',
  changes: Partial<Entry> = {},
): Numbering => ({
  counter: { v: 1, next: first + keys.length, epoch: 100, rev: first, topic: 't' },
  expected,
  entries: keys.map((key, index) => entryOf(key, first + index, changes)),
});

/**
 * Registers a test for each guarantee of `StreamStore`.
 * @param open returns an empty store for each test, because a relay finds every due entry
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * streamStoreContract({ test }, async () => {
 *   await pool.query('truncate streams, outbox');
 *   return { streams: postgresStreamStore(pool), transact: (work) => inTransaction(pool, work) };
 * });
 */
export function streamStoreContract<Transaction>(
  hooks: ContractHooks,
  open: OpenStore<StreamsUnderTest<Transaction>>,
  openDown?: OpenStore<StreamsUnderTest<Transaction>>,
): void {
  const { test } = hooks;
  /** Opens a store in which `keys` have consecutive sequence numbers, starting at 1. */
  const numbered = async (keys: readonly string[], changes: Partial<Entry> = {}) => {
    const { streams } = await open();
    const appended = await streams.append('s', numberingOf(keys, 1, 'absent', changes));
    assert.ok(appended, 'the first numbers of a stream were refused');
    return { streams, version: appended.version };
  };
  /** A store in which entries without a stream are due at 1,000, 2,000 and so on. */
  const unordered = async (keys: readonly string[]) => {
    const { streams, transact } = await open();
    await transact(async (transaction) => {
      for (const key of keys)
        await streams.setWithin(
          transaction,
          unorderedIdOf({ topic: 't', key }, 'a'),
          unorderedOf(key),
        );
    });
    for (const pending of await streams.dueUnordered(endOfTimeMs, 10))
      await streams.note(pending, {
        attempts: 0,
        nextAttemptAtMs: 1_000 * (1 + keys.indexOf(pending.entry.key)),
      });
    return { streams, transact };
  };

  test('look returns the time of the read and no counter for an unused stream', async () => {
    const { streams } = await open();
    const { state, entries } = await streams.look('s', [{ key: 'a' }]);
    assert.ok('absentAtMs' in state && state.absentAtMs > 0, 'its epoch would begin at no instant');
    assert.deepEqual(entries, [undefined]);
  });

  test('counter and entries come back as they were, the entries in the order of the keys', async () => {
    const { streams, version } = await numbered(['a', 'b']);
    const { state, entries } = await streams.look('s', [{ key: 'b' }, { key: 'c' }, { key: 'a' }]);
    assertStored(state, { counter: numberingOf(['a', 'b'], 1, 'absent').counter, version });
    assertEntry(entries[0], entryOf('b', 2));
    assert.equal(entries[1], undefined);
    assertEntry(entries[2], entryOf('a', 1));
  });

  test('exactly one of several concurrent appends with the same version is applied', async () => {
    const { streams, version } = await numbered(['a']);
    const keys = ['b', 'c', 'd', 'e'];
    const results = await Promise.all(
      keys.map((key) => streams.append('s', numberingOf([key], 2, version))),
    );
    assert.equal(results.filter((result) => result).length, 1);
    assert.equal(await streams.append('s', numberingOf(['f'], 1, 'absent')), undefined);
    const winner = keys[results.findIndex((result) => result)];
    assert.deepEqual(keysOf(await streams.pending('s', 10)), ['a', winner]);
  });

  test('an append is rejected entirely if one of its keys already has a sequence number', async () => {
    const { streams, version } = await numbered(['a']);
    assert.equal(await streams.append('s', numberingOf(['b', 'a'], 2, version)), undefined);
    const { state, entries } = await streams.look('s', [{ key: 'a' }, { key: 'b' }]);
    assert.equal('version' in state && state.version, version);
    assert.deepEqual([entries[0]?.seq, entries[1]], [1, undefined]);
  });

  test('a published entry keeps its sequence number, and keeps its message only with keepBody', async () => {
    for (const keepBody of [false, true]) {
      const { streams } = await numbered(['a'], { keepBody });
      const entry = entryOf('a', 1, { keepBody });
      await streams.markPublished([{ id: entryIdOf(entry), entry, messageId: 'm' }], keepMs);
      const found = await streams.find('s', 100, 1);
      assert.deepEqual([found?.state, found?.key, found?.messageId], ['published', 'a', 'm']);
      assertStored(found?.message, keepBody ? entry.message : null);
      assert.deepEqual(await streams.pending('s', 10), []);
      assert.deepEqual(
        [await streams.find('s', 99, 1), await streams.find('s', 100, 2)],
        [undefined, undefined],
      );
    }
  });

  test('history lists a range in order, with attributes and with times by the store’s clock', async () => {
    const { streams } = await numbered(['a', 'b', 'c', 'd']);
    const betweenMs = await streams.readClock();
    const entry = entryOf('b', 2);
    await streams.markPublished([{ id: entryIdOf(entry), entry, messageId: 'm' }], keepMs);
    const range = { stream: 's', epoch: 100, from: 2, to: 3 };
    const found = await streams.history(range, 10);
    assert.deepEqual(
      found.map((one) => [
        one.entry.seq,
        one.entry.state,
        keptAttributesOf(one.entry),
        one.createdAtMs <= betweenMs,
      ]),
      [
        [2, 'published', { __x__: 'y' }, true],
        [3, 'pending', { __x__: 'y' }, true],
      ],
    );
    assert.ok(
      (found[0]?.writtenAtMs ?? 0) >= betweenMs,
      'a mark did not change the time of the last write',
    );
    assert.deepEqual(
      [
        (await streams.history(range, 1)).length,
        await streams.history({ ...range, epoch: 99 }, 10),
      ],
      [1, []],
    );
  });

  test('markPublished skips an entry whose version is stale, and marks the other entries', async () => {
    const { streams } = await numbered(['a', 'b']);
    const pending = await streams.pending('s', 10);
    await streams.note(first(pending), { attempts: 1, nextAttemptAtMs: 2_000 });
    await streams.markPublished(
      pending.map((one) => ({ ...one, messageId: 'm' })),
      keepMs,
    );
    assert.deepEqual(keysOf(await streams.pending('s', 10)), ['a']);
  });

  test('pending returns the entries of a stream in sequence order, up to the limit', async () => {
    const { streams } = await numbered(['c', 'a', 'b']);
    const pending = await streams.pending('s', 2);
    assert.deepEqual(keysOf(pending), ['c', 'a']);
    assertStored(first(pending).entry.message, entryOf('c', 1).message);
    assert.deepEqual(await streams.pending('t', 2), []);
  });

  test('note updates an entry only at its current version, so a published entry stays published', async () => {
    const { streams } = await numbered(['a', 'b']);
    const [a, b] = await streams.pending('s', 10);
    assert.ok(a && b, 'entries are missing');
    await streams.note(a, { state: 'dead' });
    await streams.markPublished([{ ...b, messageId: 'm' }], keepMs);
    for (const pending of [a, b])
      await streams.note(pending, { attempts: 1, nextAttemptAtMs: 2_000 });
    await streams.note(b, { state: 'dead' });
    assert.deepEqual(
      [(await streams.find('s', 100, 1))?.state, (await streams.find('s', 100, 2))?.state],
      ['dead', 'published'],
    );
    assert.deepEqual(await streams.pending('s', 10), []);
    assert.deepEqual(await dueOf(streams, endOfTimeMs), []);
  });

  test('dueStreams lists each stream with due entries once, even if one stream has a large backlog', async () => {
    const { streams } = await numbered(Array.from({ length: 120 }, (_, index) => `k${index}`));
    for (const [stream, nextAttemptAtMs] of [
      ['r', 2_000],
      ['t', 1_000],
    ] as const)
      await streams.append(stream, numberingOf(['a'], 1, 'absent', { stream, nextAttemptAtMs }));
    assert.deepEqual(await dueOf(streams, 999), []);
    assert.deepEqual(await dueOf(streams, 1_000), ['s', 't']);
    assert.deepEqual(await dueOf(streams, 2_000), ['r', 's', 't']);
    assert.deepEqual(await dueOf(streams, 2_000, 's'), ['t']);
  });

  test('dueUnordered returns the due entries without a stream, earliest first', async () => {
    const { streams } = await unordered(['c', 'a', 'b']);
    assert.deepEqual(await dueOf(streams, 1_000), ['']);
    assert.deepEqual(keysOf(await streams.dueUnordered(999, 10)), []);
    assert.deepEqual(keysOf(await streams.dueUnordered(2_000, 10)), ['c', 'a']);
    assert.deepEqual(keysOf(await streams.dueUnordered(3_000, 1)), ['c']);
  });

  test('claimUnordered claims all given entries, or none if any entry has changed', async () => {
    const { streams } = await unordered(['a', 'b']);
    const due = await streams.dueUnordered(2_000, 10);
    const claimed = await streams.claimUnordered(due.slice(0, 1), 5_000);
    assert.ok(claimed, 'what nobody has changed cannot be claimed');
    assert.deepEqual(
      [first(claimed).entry.attempts, first(claimed).entry.nextAttemptAtMs],
      [1, 5_000],
    );
    assert.equal(await streams.claimUnordered(due, 9_000), undefined);
    assert.deepEqual(keysOf(await streams.dueUnordered(4_999, 10)), ['b']);
    assert.deepEqual(keysOf(await streams.dueUnordered(5_000, 10)), ['b', 'a']);
    await streams.markPublished([{ ...first(claimed), messageId: 'm' }], keepMs);
    assert.deepEqual(keysOf(await streams.dueUnordered(5_000, 10)), ['b']);
  });

  test('sequence numbers from appendWithin commit or roll back with the transaction', async () => {
    const { streams, transact } = await open();
    const add = (isFailing: boolean) =>
      transact(async (transaction) => {
        const { state, entries } = await streams.lookWithin(transaction, 's', [{ key: 'a' }]);
        assert.ok('absentAtMs' in state, 'a transaction that failed has left its counter');
        assert.deepEqual(entries, [undefined]);
        await streams.appendWithin(transaction, 's', numberingOf(['a'], 1, 'absent'));
        if (isFailing) throw new Error('the work fails');
      });
    await assert.rejects(add(true), /the work fails/);
    await add(false);
    const [entry] = await streams.pending('s', 10);
    assertStored(entry?.entry.message, entryOf('a', 1).message);
    assert.deepEqual(await dueOf(streams, endOfTimeMs), ['s']);
  });

  test('an entry without a stream replaces an entry with the same id', async () => {
    const { streams, transact } = await unordered(['a']);
    const message = { data: Buffer.from('changed'), attributes: {} };
    const id = first(await streams.dueUnordered(endOfTimeMs, 10)).id;
    await transact((transaction) =>
      streams.setWithin(transaction, id, { ...unorderedOf('a'), message }),
    );
    const due = await streams.dueUnordered(endOfTimeMs, 10);
    assert.equal(due.length, 1);
    assertStored(first(due).entry.message, message);
  });

  test('pending and dueStreams find the entries of a stream without a counter, in order', async () => {
    const { streams, transact } = await open();
    const epoch = Math.round((await streams.readClock()) * 1_000);
    await transact(async (transaction) => {
      await streams.setWithin(transaction, 'first', entryOf('b', 1, { epoch: epoch + 1 }));
      await streams.setWithin(transaction, 'second', entryOf('a', 2, { epoch }));
    });
    assert.deepEqual(keysOf(await streams.pending('s', 10)), ['a', 'b']);
    assert.deepEqual(await dueOf(streams, endOfTimeMs), ['s']);
  });

  test('entries that the filter of dueUnordered refuses are left out, and do not count towards the limit', async () => {
    const { streams } = await unordered(['a', 'b', 'c']);
    const due = await streams.dueUnordered(endOfTimeMs, 1, ({ entry }) => entry.key === 'c');
    assert.deepEqual(keysOf(due), ['c']);
  });

  test('pendingUnordered returns the pending entries among the ids, even before they are due', async () => {
    const { streams } = await unordered(['a', 'b', 'c']);
    const [a, b] = await streams.dueUnordered(endOfTimeMs, 10);
    assert.ok(a && b, 'entries are missing');
    await streams.markPublished([{ ...a, messageId: 'm' }], keepMs);
    await streams.note(b, { attempts: 1, nextAttemptAtMs: endOfTimeMs });
    assert.deepEqual(keysOf(await streams.pendingUnordered([a.id, b.id, 'absent'])), ['b']);
  });

  test('rejected returns the dead entries that still have their bodies', async () => {
    const { streams } = await numbered(['a', 'b', 'c']);
    const [a, b] = await streams.pending('s', 10);
    assert.ok(a && b, 'entries are missing');
    await streams.note(a, { state: 'dead', message: null });
    await streams.note(b, { state: 'dead' });
    assert.deepEqual(keysOf(await streams.rejected(10)), ['b']);
  });

  test('watch reports when the next entry is due, at once and after a change', async () => {
    const { streams } = await numbered(['a']);
    const pending = first(await streams.pending('s', 1));
    // A watch may repeat a report.
    const postponeOnce = lazy(() => streams.note(pending, { attempts: 1, nextAttemptAtMs: 5_000 }));
    const nextMs = await new Promise<number>((resolve, reject) => {
      const stop = streams.watch(
        2_000,
        (dueAtMs) => {
          // Nothing is due from 2,000 onwards yet, so postpone the entry to 5,000.
          if (dueAtMs === undefined) return void postponeOnce().catch(reject);
          if (dueAtMs === 2_000) return;
          stop();
          resolve(dueAtMs);
        },
        reject,
      );
    });
    assert.equal(nextMs, 5_000);
  });

  downTests(hooks, openDown, {
    look: ({ streams }) => streams.look('s', [{ key: 'a' }]),
    append: ({ streams }) => streams.append('s', numberingOf(['a'], 1, 'absent')),
  });
}

/**
 * Registers a test for each guarantee that a `StreamStore` gives to sequencers in compact mode,
 * beyond those of `streamStoreContract`.
 * @param open returns an empty store for each test
 * @example
 * compactStoreContract({ test }, async () => {
 *   await pool.query('truncate streams, outbox');
 *   return { streams: postgresStreamStore(pool) };
 * });
 */
export function compactStoreContract(
  { test }: ContractHooks,
  open: OpenStore<{ readonly streams: StreamStore<never> }>,
): void {
  const message = {
    data: Buffer.from([0, 255, 128]),
    attributes: { 'ptk-key': 'a', 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '1' },
  };
  const entry = entryOf('a', 1, { message });
  const numbering = numberingOf(['a'], 1, 'absent', { message });
  /** Opens a store whose counter carries `entry`, due at 1,000. */
  const carrying = async () => {
    const { streams } = await open();
    assert.ok(streams.dueCounters && streams.unload, 'compact mode needs dueCounters and unload');
    const counter = { ...numbering.counter, carried: { dueAtMs: 1_000, entries: [entry] } };
    const appended = await streams.append('s', { ...numbering, counter, keepMs });
    assert.ok(appended, 'the first numbers of a stream were refused');
    const due = (nowMs: number) => sorted(streams.dueCounters?.(nowMs) ?? []);
    return { streams, version: appended.version, due };
  };

  test('look and find return an entry stored in its counter as pending, and dueCounters lists the stream when due', async () => {
    const { streams, due } = await carrying();
    const { state, entries } = await streams.look('s', [{ key: 'a' }]);
    for (const found of [carriedBy(state)?.entries[0], entries[0], await streams.find('s', 100, 1)])
      assertEntry(found, entry);
    assert.deepEqual(await streams.pending('s', 10), []);
    assert.deepEqual([await due(0), await due(2_000)], [[], ['s']]);
  });

  test('watchCounters, if implemented, reports when the next entries stored in a counter are due', async () => {
    const { streams } = await carrying();
    if (!streams.watchCounters) return;
    const { promise, resolve, reject } = Promise.withResolvers<number | undefined>();
    const stop = streams.watchCounters(0, resolve, reject);
    assert.equal(await promise.finally(stop), 1_000);
  });

  test('a counter write that omits the carried field keeps the entries stored in the counter', async () => {
    const { streams, version, due } = await carrying();
    assert.ok(
      await streams.append('s', numberingOf(['b'], 2, version)),
      'the next number was refused',
    );
    assert.deepEqual(await due(endOfTimeMs), ['s']);
  });

  test('entries removed from their counter count as published, and keep their sequence numbers', async () => {
    const { streams, version, due } = await carrying();
    await streams.append('s', {
      counter: { ...numbering.counter, rev: 2, carried: null },
      expected: version,
      entries: [],
    });
    const [found] = (await streams.look('s', [{ key: 'a' }])).entries;
    assert.deepEqual([found?.state, found?.seq, await due(endOfTimeMs)], ['published', 1, []]);
  });

  test('unload turns the due entries of a counter into separate pending entries, and changes the counter’s version', async () => {
    const { streams, version, due } = await carrying();
    await streams.unload?.('s', 999);
    assert.deepEqual(await streams.pending('s', 10), []);
    await streams.unload?.('s', 1_000);
    assertEntry((await streams.pending('s', 10))[0]?.entry, entry);
    assert.deepEqual(await due(endOfTimeMs), []);
    assert.equal(await streams.append('s', numberingOf(['b'], 2, version)), undefined);
  });
}

/** Compares only the expected fields, because a store may add its own fields. */
function assertEntry(actual: Entry | undefined, expected: Entry): void {
  const names = Object.keys(expected) as (keyof Entry)[];
  assertStored(Object.fromEntries(names.map((name) => [name, actual?.[name]])), expected);
}

const keysOf = (pending: readonly PendingEntry[]): string[] =>
  pending.map(({ entry }) => entry.key);

function first([pending]: readonly PendingEntry[]): PendingEntry {
  assert.ok(pending, 'an entry is missing');
  return pending;
}

const dueOf = (streams: StreamStore<never>, nowMs: number, after?: string) =>
  sorted(streams.dueStreams(nowMs, after));

async function sorted(streams: AsyncIterable<string> | Iterable<string>): Promise<string[]> {
  return (await Array.fromAsync(streams)).sort();
}
