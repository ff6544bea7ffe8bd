import assert from 'node:assert/strict';
import type { Message } from '../../shared/core/message.ts';
import { system } from '../../shared/core/time.ts';
import { type Cursor, cursorKeyOf, freshCursor } from '../../shared/fifo/cursor.ts';
import {
  type FifoStore,
  type Parked,
  parkedFor,
  progressFields,
  type StreamPosition,
} from '../../shared/fifo/store.ts';
import { assertStored, type ContractHooks, downTests, type OpenStore } from './contract.ts';
import { recordTests, refused, written } from './record-store.ts';

const blocked = { seq: 8, reason: 'attempts', sinceMs: 1_767_225_600_123 } as const;
export const cursorOf = (rev: number, changes: Partial<Cursor> = {}): Cursor => ({
  ...freshCursor(100, 1),
  rev,
  last: 7,
  runId: `run-${rev}`,
  by: 8,
  started: 8,
  leaseMs: 500,
  attempts: 2,
  ...changes,
});
const message: Message = {
  messageId: 'm',
  data: Buffer.from([0, 255, 128]),
  attributes: { 'ptk-key': 'k', at: 'noon' },
  orderingKey: '',
  publishTimeMs: Date.UTC(2026, 0, 1),
  subscription: 'projects/test/subscriptions/test',
  deliveryAttempt: undefined,
};
export const parkedAt = (place: StreamPosition, parkedAtMs = 1_000): Parked =>
  parkedFor(place, message, 'early', parkedAtMs, 60_000);

/**
 * Registers a test for each guarantee of `FifoStore`, including those of `RecordStore`. The
 * consumers are new in each run, so the store may hold cursors and messages of other consumers.
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * fifoStoreContract({ test }, () => postgresFifoStore(pool));
 */
export function fifoStoreContract(
  hooks: ContractHooks,
  open: OpenStore<FifoStore>,
  openDown?: OpenStore<FifoStore>,
): void {
  const { test } = hooks;
  recordTests<Cursor>(hooks, open, openDown, (runId, rev) => cursorOf(rev, { runId, blocked }));

  /** Opens a store, with helpers for the stream positions of a new consumer. */
  const begin = async () => {
    const consumer = `contract-${system.randomId()}`;
    const at = (seq: number, changes: Partial<StreamPosition> = {}): StreamPosition => ({
      consumer,
      stream: 's',
      epoch: 100,
      seq,
      ...changes,
    });
    const [store, key] = [await open(), cursorKeyOf(consumer, 's')];
    const park = (seq: number, changes?: Partial<StreamPosition>) =>
      store.park(parkedAt(at(seq, changes)));
    const look = (seq: number) => store.look(key, at(seq));
    return { store, consumer, key, at, park, look };
  };

  test('look returns a parked message unchanged, together with the cursor', async () => {
    const { store, key, at, park, look } = await begin();
    const nothing = await look(8);
    assert.deepEqual(
      [nothing.cursor, nothing.parked, nothing.parkedVersion],
      [undefined, undefined, undefined],
    );
    await store.put(key, cursorOf(1, { blocked }), 'absent', 'forever');
    assert.equal(await park(8), undefined);
    const seen = await look(8);
    assertStored(seen.cursor?.record, cursorOf(1, { blocked }));
    assertStored(seen.parked, message);
    assertStored(await store.ahead(at(8), 1), [message]);
  });

  test('watchParked reports the first parked message of a consumer', async () => {
    const { store, consumer, park } = await begin();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const seen: boolean[] = [];
    const onChange = (isAnyParked: boolean) => {
      // A watch may repeat a report.
      if (seen.at(-1) === isAnyParked) return;
      seen.push(isAnyParked);
      if (isAnyParked) resolve();
      else park(8).catch(reject);
    };
    await promise.finally(store.watchParked(consumer, onChange, reject));
    assert.deepEqual(seen, [false, true]);
  });

  test('a parked message keeps attributes with special names, such as __proto__', async () => {
    const { store, at, look } = await begin();
    const names = ['__x__', '~__x__', '__x', '____', '__proto__', 'a.b', '`'];
    const attributes = Object.fromEntries(names.map((name) => [name, `of ${name}`]));
    await store.park({ ...parkedAt(at(8)), message: { ...message, attributes } });
    const [{ parked }, [ahead]] = [await look(8), await store.ahead(at(8), 1)];
    for (const found of [parked, ahead])
      assert.deepEqual(sortedEntries(found), Object.entries(attributes).sort());
  });

  test('parking a duplicate keeps and returns the message that was parked first', async () => {
    const { store, consumer, at } = await begin();
    await store.park(parkedAt(at(8), 1_000));
    assertStored(
      await store.park({ ...parkedAt(at(8), 2_000), message: { ...message, messageId: 'copy' } }),
      message,
    );
    assertPlace(await store.lowest(consumer, 's'), at(8));
    assert.equal((await store.lowest(consumer, 's'))?.parkedAtMs, 1_000);
    assertStored(await store.ahead(at(8), 1), [message]);
  });

  test('getProgress, if implemented, returns the same progress fields and write time as get', async () => {
    const { store, key } = await begin();
    const read = () => (store.getProgress ? store.getProgress(key) : store.get(key));
    assert.equal(await read(), undefined);
    const source = { origin: 'aaaaaaaaaaaa', epoch: 100, seq: 7, stamp: 5 };
    const cursor = cursorOf(1, { runId: 'run', leaseMs: 9, source });
    written(await store.put(key, cursor, 'absent', 'forever'));
    const [progress, whole] = [await read(), await store.get(key)];
    for (const name of progressFields)
      assert.deepEqual(progress?.record[name], whole?.record[name]);
    assert.equal(progress?.writtenAtMs, whole?.writtenAtMs);
  });

  test('a cursor write and its changes to parked messages commit together or not at all', async () => {
    const { store, key, at, park, look } = await begin();
    const first = written(await store.put(key, cursorOf(1), 'absent', 'forever'));
    await park(8);
    const change = { unpark: [at(8)], park: parkedAt(at(9)) };
    assertStored(
      refused(await store.beside(change).put(key, cursorOf(2), 'absent', 'forever'))?.record,
      cursorOf(1),
    );
    assert.ok((await look(8)).parked, 'a commit that was refused took a message out');
    assert.equal((await look(9)).parked, undefined);
    written(await store.beside(change).put(key, cursorOf(2, { last: 8 }), first, 'forever'));
    const seen = await look(8);
    assertStored(seen.cursor?.record, cursorOf(2, { last: 8 }));
    assert.equal(seen.parked, undefined);
    assertStored((await look(9)).parked, message);
  });

  test('look reads the cursor and the parked message from one snapshot during a concurrent commit', async () => {
    const { store, key, at, park, look } = await begin();
    let version = written(await store.put(key, cursorOf(1), 'absent', 'forever'));
    for (let seq = 8; seq < 28; seq++) {
      await park(seq);
      const [before, result, after] = await Promise.all([
        look(seq),
        store
          .beside({ unpark: [at(seq)] })
          .put(key, cursorOf(seq, { last: seq }), version, 'forever'),
        look(seq),
      ]);
      version = written(result);
      for (const { cursor, parked } of [before, after])
        assert.equal(cursor?.record.last, parked ? seq - 1 : seq);
    }
  });

  /** `lookUpTo` and `aheadUpTo` report the size of a message above their limit, and leave it out. */
  const checkSizeLimits = async () => {
    const { store, key, at, park } = await begin();
    if (!store.lookUpTo || !store.aheadUpTo) return;
    const larger = { ...message, data: Buffer.alloc(4) };
    for (const seq of [8, 10]) await park(seq);
    await store.park({ ...parkedAt(at(9)), message: larger });
    const left = await store.lookUpTo(key, at(9), 3);
    assert.deepEqual([left.parked, left.unreadBytes], [undefined, 4]);
    const read = await store.lookUpTo(key, at(9), 4);
    assert.deepEqual([read.parked?.data.length, read.unreadBytes], [4, undefined]);
    const cut = await store.aheadUpTo(at(8), 9, 3);
    assert.deepEqual([cut.messages.length, cut.unreadBytes], [1, 4]);
    const all = await store.aheadUpTo(at(8), 9, 4);
    assert.deepEqual([all.messages.length, all.unreadBytes], [3, undefined]);
  };

  test('ahead returns consecutive parked messages of one epoch, up to the limit', async () => {
    const { store, consumer, at, park } = await begin();
    const ids = async (from: number, limit = 9) =>
      (await store.ahead(at(from), limit)).map(({ messageId }) => messageId);
    for (const seq of [10, 9, 8, 12])
      await store.park({ ...parkedAt(at(seq)), message: { ...message, messageId: `m${seq}` } });
    await park(11, { epoch: 99 });
    await park(11, { stream: 't' });
    assert.deepEqual(await ids(8), ['m8', 'm9', 'm10']);
    assert.deepEqual(await ids(9, 1), ['m9']);
    assert.deepEqual([await ids(7), await ids(11), await ids(12)], [[], [], ['m12']]);
    const waiting = [
      store.waiting(consumer, 's'),
      store.waiting(consumer, 't'),
      store.waiting(`${consumer}-d`, 's'),
    ];
    assert.deepEqual(await Promise.all(waiting), [5, 1, 0]);
    await checkSizeLimits();
  });

  test('one cursor write can unpark several messages', async () => {
    const { store, consumer, key, at, park } = await begin();
    for (const seq of [8, 9, 10]) await park(seq);
    const unpark = [at(8), at(9), at(11)];
    written(await store.beside({ unpark }).put(key, cursorOf(1), 'absent', 'forever'));
    assertPlace(await store.lowest(consumer, 's'), at(10));
  });

  test('blockedStreams lists only the blocked streams of the given consumer', async () => {
    const { store, consumer, park } = await begin();
    const other = `${consumer}-d`;
    const put = (owner: string, stream: string, changes: Partial<Cursor>) =>
      store.put(cursorKeyOf(owner, stream), cursorOf(1, changes), 'absent', 'forever');
    await Promise.all([
      put(consumer, 'a/b.c', { blocked }),
      put(consumer, 's', {}),
      put(other, 's', { blocked }),
    ]);
    await Promise.all([park(8), park(8, { consumer: other })]);
    const found = await store.blockedStreams(consumer);
    assertStored(
      found.map(({ stream, cursor }) => [stream, cursor.record]),
      [['a/b.c', cursorOf(1, { blocked })]],
    );
  });

  test('unpark and postpone have no effect on a missing message', async () => {
    const { store, consumer, at } = await begin();
    await store.unpark(at(8));
    await store.postpone(at(8), 5_000);
    assert.equal(await store.lowest(consumer, 's'), undefined);
  });

  test('postpone with a version has no effect after another postpone', async () => {
    const { store, consumer, at, park, look } = await begin();
    const seen = async () => (await look(8)).parkedVersion;
    const dueCount = async () => (await Array.fromAsync(store.due(consumer, 10_000))).length;
    await park(8);
    const first = await seen();
    await store.postpone(at(8), 5_000);
    await store.postpone(at(8), 70_000, first);
    assert.equal(await dueCount(), 1);
    await store.postpone(at(8), 70_000, await seen());
    assert.equal(await dueCount(), 0);
  });

  test('unpark with a version keeps a message that was parked again after that version was read', async () => {
    const { store, consumer, at, park, look } = await begin();
    const seen = async () => (await look(8)).parkedVersion;
    await park(8);
    const first = await seen();
    await store.park(parkedAt(at(8), 2_000));
    await store.unpark(at(8), first);
    const second = await seen();
    assert.ok(second, 'a message that was parked again is gone');
    await store.unpark(at(8), second);
    assert.equal(await seen(), undefined);
    await park(8);
    await store.unpark(at(8), second);
    assertPlace(await store.lowest(consumer, 's'), at(8));
  });

  test('due lists a consumer’s streams whose lowest parked message is due, and can resume after a given stream', async () => {
    const { store, consumer, at } = await begin();
    await store.park(parkedAt(at(9), 2_000));
    await store.park(parkedAt(at(8, { stream: 't' }), 1_000));
    await store.park(parkedAt(at(8, { consumer: `${consumer}-d` }), 1_000));
    const due = async (nowMs: number, after?: string) =>
      (await dueOf(store, consumer, nowMs, after)).map(
        ({ stream, seq, dueAtMs }) => `${stream} ${seq} ${dueAtMs}`,
      );
    assert.deepEqual(await due(60_999), []);
    assert.deepEqual(await due(61_000), ['t 8 61000']);
    assert.deepEqual(await due(62_000), ['s 9 62000', 't 8 61000']);
    assert.deepEqual(await due(62_000, 's'), ['t 8 61000']);
    await store.postpone(at(8, { stream: 't' }), 70_000);
    assert.deepEqual(await due(69_999), ['s 9 62000']);
  });

  test('due lists each stream once, even if many of its messages are due', async () => {
    const { store, consumer, at, park } = await begin();
    const due = async () =>
      (await dueOf(store, consumer, 61_000)).map(({ stream, seq }) => `${stream} ${seq}`);
    for (const stream of ['a', 'b', 'c'])
      for (let seq = 50; seq > 1; seq--) await park(seq, { stream });
    assert.deepEqual(await due(), ['a 2', 'b 2', 'c 2']);
    await store.postpone(at(2, { stream: 'b' }), 70_000);
    assert.deepEqual(await due(), ['a 2', 'c 2']);
  });

  test('lowest and lowestFrom order parked messages by epoch and then by sequence number', async () => {
    const { store, consumer, at } = await begin();
    const older = at(11, { epoch: 99 });
    for (const place of [at(10), at(9), older]) await store.park(parkedAt(place));
    assertPlace(await store.lowest(consumer, 's'), older);
    assertPlace(await store.lowestFrom(at(12, { epoch: 99 })), at(9));
    assertPlace(await store.lowestFrom(at(10)), at(10));
    assert.equal(await store.lowestFrom(at(11)), undefined);
    await store.unpark(older);
    assertPlace(await store.lowest(consumer, 's'), at(9));
  });

  const place = { consumer: 'c', stream: 's', epoch: 100, seq: 8 };
  const key = cursorKeyOf('c', 's');
  downTests(hooks, openDown, {
    park: (store) => store.park(parkedAt(place)),
    unpark: (store) => store.unpark(place),
    look: (store) => store.look(key, place),
    ahead: (store) => store.ahead(place, 1),
    'beside().put': (store) =>
      store.beside({ unpark: [place] }).put(key, cursorOf(1), 'absent', 'forever'),
    due: (store) => dueOf(store, 'c', 61_000),
    lowest: (store) => store.lowest('c', 's'),
    postpone: (store) => store.postpone(place, 61_000),
    waiting: (store) => store.waiting('c', 's'),
    blockedStreams: (store) => store.blockedStreams('c'),
  });
}

const sortedEntries = (found: Message | undefined) =>
  Object.entries(found?.attributes ?? {}).sort();

function assertPlace(
  found: StreamPosition | undefined,
  { consumer, stream, epoch, seq }: StreamPosition,
): void {
  assert.deepEqual(
    [found?.consumer, found?.stream, found?.epoch, found?.seq],
    [consumer, stream, epoch, seq],
  );
}

/** The due parked messages, sorted by stream, because a store may begin with any stream. */
async function dueOf(store: FifoStore, consumer: string, nowMs: number, after?: string) {
  const found = await Array.fromAsync(store.due(consumer, nowMs, after));
  return found.sort((a, b) => (a.stream < b.stream ? -1 : 1));
}
