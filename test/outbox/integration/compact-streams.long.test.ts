import { describe, expect, test, vi } from 'vitest';
import { readMessage } from '../../../src/operator/diagnosis/read-message.ts';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { readStreamHistory } from '../../../src/operator/diagnosis/read-stream-history.ts';
import { readBody } from '../../../src/operator/reports/body.ts';
import { readOutbox } from '../../../src/operator/reports/outbox.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const manual = manualSystem();
const databases = await firestoreDatabases(manual.time);
const down = new ToolkitError('SERVICE_UNAVAILABLE', 'down');
const handoffMs = 30_000;

function setUp() {
  const parts = sequencing(databases, manual);
  const compact: typeof parts.sequencer = (more) => parts.sequencer({ mode: 'compact', ...more });
  /**
   * Assigns sequence numbers to the messages, like a publisher that dies before it publishes them.
   */
  const abandoned = (...drafts: ReturnType<typeof draft>[]) =>
    Promise.all(
      drafts.map(compact({ publisher: { publish: () => Promise.reject(down) } }).publish),
    );
  return { ...parts, compact, abandoned };
}

describe('a compact sequencer', () => {
  test('writes each entry once, and the counter once per group and once when idle', async () => {
    const { compact, db, counter, publisher, relay } = setUp();
    const { publish, close } = compact();
    await publish(draft('k1'));
    await Promise.all([publish(draft('k2')), publish(draft('k3'))]);
    expect(await counter()).toMatchObject({
      rev: 2,
      carried: { messages: [{ data: Buffer.from('k2') }, { data: Buffer.from('k3') }] },
    });
    await manual.time.advance(handoffMs / 3);
    await expect.poll(counter).toMatchObject({ rev: 3, next: 4, carried: null });
    await close();
    const { docs } = await db.collection('ptk-outbox').get();
    expect(docs.map((one) => [one.createTime.isEqual(one.updateTime), one.get('message')])).toEqual(
      upTo(3).map(() => [true, null]),
    );
    await manual.time.advance(handoffMs);
    expect([(await relay()()).published, publisher.numbers()]).toEqual([0, [1, 2, 3]]);
  });

  test('leaves no message in the counter on close; a key keeps its sequence number in any mode', async () => {
    const { compact, sequencer, counter, publisher } = setUp();
    const first = compact();
    await first.publish(draft('k1'));
    expect(await sequencer().publish(draft('k1'))).toMatchObject({ sequence: 1 });
    await first.close();
    expect(await counter()).toMatchObject({ carried: null });
    expect([(await compact().publish(draft('k1'))).sequence, publisher.numbers()]).toEqual([
      1,
      [1],
    ]);
  });

  test('leaves unpublished messages intact for the relay, even if another publisher continues', async () => {
    const { abandoned, compact, relay, publisher, counter, entry, streams } = setUp();
    const [first] = await abandoned(
      draft('k1', { attributes: { __x__: 'y' }, orderingKey: 'o' }),
      draft('k2'),
    );
    const other = compact();
    for (const key of ['k3', 'k4']) await other.publish(draft(key));
    await other.close();
    expect(await streams().find('s', first?.epoch ?? 0, 2)).toMatchObject({
      state: 'pending',
      key: 'k2',
    });
    await manual.time.advance(handoffMs - 1);
    expect(await relay()()).toMatchObject({ published: 0 });
    await manual.time.advance(1);
    await relay()();
    expect(publisher.numbers()).toEqual([3, 4, 1, 2]);
    expect(publisher.published[2]).toMatchObject({
      topic: 't',
      message: { data: Buffer.from('k1'), attributes: { __x__: 'y' }, orderingKey: 'o' },
    });
    expect([(await counter())?.carried, (await entry('k1'))?.messageId]).toEqual([null, 'm3']);
  });

  test('retries a failed publish at once when the stream is flushed', async () => {
    const { abandoned, compact, leases, publisher } = setUp();
    await abandoned(draft('k1', { stream: 'a/ü~.' }));
    await compact({ leases }).flush('a/ü~.');
    expect(publisher.numbers('a/ü~.')).toEqual([1]);
  });

  test('publishes messages and groups that are too large for the counter document', async () => {
    const { compact, publisher, counter } = setUp();
    const { publish, close } = compact();
    const sizes = [10, 999_000, 300_000, 300_000, 700_000, 10];
    await Promise.all(
      sizes.map((size, at) => publish(draft(`k${at}`, { data: Buffer.alloc(size) }))),
    );
    await close();
    expect([
      publisher.published.map(({ message }) => message.data.length),
      (await counter())?.carried,
    ]).toEqual([sizes, null]);
  });

  test('falls back to pending entries if counters cannot be queried, and the relay warns once', async () => {
    const { compact, streams, relay, entry } = setUp();
    const lacking = {
      ...streams(),
      dueCounters: () => ({ [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(down) }) }),
    };
    await compact({ streams: lacking, publisher: { publish: () => Promise.reject(down) } }).publish(
      draft('k1'),
    );
    expect(await entry('k1')).toMatchObject({ state: 'pending' });
    await manual.time.advance(handoffMs);
    const warn = vi.fn();
    const pass = relay({ streams: lacking, log: { ...silentLog, warn } });
    expect([(await pass()).published, (await pass()).failed, warn.mock.calls.length]).toEqual([
      1, 0, 1,
    ]);
  });

  test('rejects a store without compact support, and strict topic order', () => {
    const { compact, streams } = setUp();
    const { unload: _, ...plain } = streams();
    expect(() => compact({ streams: plain })).toThrow('dueCounters and unload');
    expect(() => compact({ topicOrder: 'strict' })).toThrow('needs mode "outbox"');
  });
});

test('the relay skips a counter in a newer format and leaves the counter unchanged', async () => {
  const { abandoned, relay, db, counter, publisher } = setUp();
  await abandoned(draft('k1'), draft('k2', { stream: 'z' }));
  await db.doc('ptk-streams/s').update({ v: 2 });
  const before = await counter();
  await manual.time.advance(handoffMs);
  expect(await relay()()).toMatchObject({ published: 1, failed: 1 });
  expect([publisher.numbers('z'), await counter()]).toEqual([[1], before]);
});

test('the console shows a message stored in a counter as unpublished, with its body', async () => {
  const { abandoned, db } = setUp();
  await abandoned(draft('k1'));
  await manual.time.advance(handoffMs + 60_000);
  const sources = { store: firestoreStore(db, manual.clock), clock: manual.clock };
  const { rows } = await readOutbox(sources);
  expect(rows).toMatchObject([{ stream: 's', seq: 1, key: 'k1', topic: 't' }]);
  expect((await readProblems(sources)).groups).toMatchObject([
    { cause: 'unpublished', problems: rows.map(({ key }) => ({ key })) },
  ]);
  expect((await readMessage(sources, 'k1')).lives).toMatchObject([
    { diagnosis: { cause: 'unpublished' } },
  ]);
  expect((await readStreamHistory(sources, 's')).found?.unconsumed).toMatchObject([
    { key: 'k1', cause: 'unpublished' },
  ]);
  expect(await readBody(sources, rows[0]?.body ?? '')).toMatchObject({ data: Buffer.from('k1') });
});

describe('connect with compact numbering', () => {
  const { connectedAnew } = connections();

  test.each([false, true])(
    'handles each message once; only delayed messages get dedup records (transaction: %s)',
    async (transaction) => {
      const ptk = await connectedAnew({ numbering: 'compact' });
      const { got, handle, until } = recorder();
      const subscribed = await ptk.subscribe('billing', handle, {
        topic: 'orders',
        transaction: transaction as false,
      });
      const outgoing = (key: string) => ({ key, text: key, stream: 's' });
      for (const key of ['a', 'a', 'b']) await ptk.publish('orders', outgoing(key));
      await ptk.firestore.runTransaction((within) =>
        ptk.publish('orders', outgoing('c'), { transaction: within }),
      );
      await ptk.publish('orders', { ...outgoing('d'), delayMs: 1 });
      await until(4);
      await subscribed.close();
      const { docs } = await ptk.firestore.collection('ptk-dedup').get();
      const recorded = docs
        .filter(({ id }) => id.startsWith('billing~'))
        .map((one) => one.get('key'));
      expect([got, recorded]).toEqual([['a', 'b', 'c', 'd'], ['d']]);
    },
  );

  test('rejects an unknown numbering mode', async () => {
    await expect(connectedAnew({ numbering: 'Direct' as never })).rejects.toThrow(
      'numbering is "Direct"; it must be outbox or compact',
    );
  });
});
