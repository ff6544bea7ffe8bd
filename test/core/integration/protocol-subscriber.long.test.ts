import { FieldValue } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { createFifoCommands } from '../../../src/operator/streams/commands.ts';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import type { FifoStore } from '../../../src/shared/fifo/store.ts';
import { keptDeadLetters, silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { type Gate, gate, manualSystem } from '../../support/time/manual-system.ts';
import { type Delivered, subscriberByHand } from '../support/protocol-clients.ts';

const manual = manualSystem();
const databases = await firestoreDatabases(manual.time);
const [consumer, stream, epoch, leaseMs] = ['ship.ping', 'order/17', 100, 5_000];

/** The message with sequence number `n`, the key `k<n>` and an origin time of 1,000 + n ms. */
const numbered = (n: number): Delivered => ({
  messageId: `m${n}`,
  data: Buffer.from(`body ${n}`),
  attributes: {
    'ptk-stream': stream,
    'ptk-seq': `${n}`,
    'ptk-epoch': `${epoch}`,
    'ptk-key': `k${n}`,
    'ptk-origin-time': new Date(1_000 + n).toISOString(),
  },
});

/**
 * Sets up two subscribers of one consumer, each with its own client: a toolkit process, and an
 * independent implementation of the protocol. With `dies`, the toolkit process dies after it has
 * taken the stream's lease.
 */
function setUp(options: FifoParts['options'] = {}, dies = false) {
  const { client } = databases.open();
  const db = client();
  const runs: string[] = [];
  const hand = subscriberByHand(client(), consumer, stream, epoch, leaseMs);
  const alive = firestoreFifoStore(db, manual.clock);
  let puts = 0;
  const store: FifoStore = {
    ...alive,
    put: (...args) => (dies && ++puts > 1 ? new Promise(() => {}) : alive.put(...args)),
  };
  const shared = {
    consumer,
    store,
    system: manual,
    log: silentLog,
    deadLetters: keptDeadLetters(),
  };
  const noted = (who: string, { attributes, data }: Pick<Message, 'attributes' | 'data'>) =>
    void runs.push(`${who} ${attributes['ptk-seq']}: ${Buffer.from(data)}`);
  /**
   * By sequence number: the toolkit's handler blocks on that message until the test opens the gate.
   */
  const gates = new Map<number, Gate>();
  const failing = new Set<number>();
  const fifo = createFifo({ ...shared, options: { leaseMs, ...options } })(async (message) => {
    const n = Number(message.attributes['ptk-seq']);
    noted('toolkit', message);
    if (failing.has(n)) throw new Error('cannot');
    await gates.get(n)?.opened;
  });
  const parkedSeqs = async () =>
    (await db.collection('ptk-parked').get()).docs.map((document) => document.get('seq') as number);
  return {
    hand,
    runs,
    gates,
    failing,
    commands: createFifoCommands(shared),
    sweep: fifo.sweep,
    byToolkit: async (n: number) => {
      const { kind, reason } = await fifo(testMessage(numbered(n)), {
        signal: new AbortController().signal,
      });
      return `${kind} ${reason}`;
    },
    byHand: (n: number) =>
      hand.deliver(numbered(n), (message) => noted('hand', message), manual.clock.nowMs()),
    lookBehindByHand: (by: number) => hand.lookBehind(by, (message) => noted('hand', message)),
    cursor: async () => (await hand.read()).cursor,
    parkedSeqs,
  };
}

describe('an independent subscriber that follows the protocol', () => {
  test('takes turns with the toolkit on a stream, handling each message once and in order', async () => {
    const { byHand, byToolkit, runs, cursor } = setUp();
    expect([await byHand(1), await byToolkit(2), await byHand(3), await byToolkit(4)]).toEqual([
      'ack',
      'ack processed',
      'ack',
      'ack processed',
    ]);
    expect([await byToolkit(3), await byHand(2), await byToolkit(1), await byHand(4)]).toEqual([
      'ack old',
      'ack',
      'ack old',
      'ack',
    ]);
    expect(runs).toEqual([
      'hand 1: body 1',
      'toolkit 2: body 2',
      'hand 3: body 3',
      'toolkit 4: body 4',
    ]);
    expect(await cursor()).toMatchObject({ last: 4, runId: '', by: 0, attempts: 0, epoch: 100 });
    expect(
      (await cursor()).recent.map(({ seq, originMs }: { seq: number; originMs: number }) => [
        seq,
        originMs,
      ]),
    ).toEqual([
      [1, 1_001],
      [2, 1_002],
      [3, 1_003],
      [4, 1_004],
    ]);
  });

  test('parks messages that the toolkit then runs', async () => {
    const { byHand, byToolkit, runs, parkedSeqs } = setUp();
    expect([await byHand(3), await byHand(2)]).toEqual(['ack', 'ack']);
    expect(await parkedSeqs()).toEqual([2, 3]);
    expect(await byToolkit(1)).toBe('ack processed');
    expect(runs).toEqual(['toolkit 1: body 1', 'toolkit 2: body 2', 'toolkit 3: body 3']);
    expect(await parkedSeqs()).toEqual([]);
  });

  test('runs messages that the toolkit parked', async () => {
    const { byHand, byToolkit, runs, parkedSeqs } = setUp();
    expect([await byToolkit(3), await byToolkit(2)]).toEqual(['ack parked', 'ack parked']);
    expect(await byHand(1)).toBe('ack');
    expect(runs).toEqual(['hand 1: body 1', 'hand 2: body 2', 'hand 3: body 3']);
    expect(await parkedSeqs()).toEqual([]);
  });

  test('dies after parking a message, which the toolkit’s next sweep runs', async () => {
    const { hand, byToolkit, sweep, runs, cursor } = setUp();
    await byToolkit(1);
    // The independent subscriber stores the out-of-order message, and dies before it rereads its
    // position in the stream.
    await hand.park('early', numbered(2), manual.clock.nowMs());
    await manual.time.advance(59_999);
    expect(await sweep()).toMatchObject({ run: 0 });
    await manual.time.advance(1);
    expect(await sweep()).toMatchObject({ run: 1 });
    expect(runs).toEqual(['toolkit 1: body 1', 'toolkit 2: body 2']);
    expect(await cursor()).toMatchObject({ last: 2 });
  });
});

describe('a lease', () => {
  test('of the independent subscriber excludes the toolkit until expiry; a late commit fails', async () => {
    const { hand, byToolkit, runs, cursor } = setUp();
    const held = await hand.claim(await hand.read(), 1);
    expect(await byToolkit(1)).toBe('nack inProgress');
    await manual.time.advance(4_900);
    expect(await byToolkit(1)).toBe('nack inProgress');
    expect(runs).toEqual([]);
    await manual.time.advance(100);
    expect(await byToolkit(1)).toBe('ack processed');
    if (!held) throw new Error('the lease was lost');
    expect(await hand.commit(held, numbered(1))).toBeUndefined();
    // The cursor was written three times: twice to take the lease, and once to commit.
    expect(await cursor()).toMatchObject({ last: 1, rev: 3 });
  });

  test('that the independent subscriber let expire counts as an attempt in the toolkit', async () => {
    const { hand, byToolkit, runs, cursor } = setUp({ maxAttempts: 1 });
    await hand.claim(await hand.read(), 1);
    await manual.time.advance(leaseMs);
    expect(await byToolkit(1)).toBe('ack parked');
    expect([runs, await cursor()]).toMatchObject([
      [],
      { last: 0, blocked: { seq: 1, reason: 'attempts' } },
    ]);
  });

  test('kept by the independent subscriber makes the toolkit park the next message for the holder', async () => {
    const { hand, byToolkit, lookBehindByHand, runs, parkedSeqs } = setUp();
    const held = await hand.claim(await hand.read(), 1);
    const kept = held && (await hand.commit(held, numbered(1), 1));
    expect(await byToolkit(2)).toBe('ack parked');
    expect(await parkedSeqs()).toEqual([2]);
    if (!kept) throw new Error('the lease was lost');
    await hand.ref.update(
      { rev: FieldValue.increment(1), runId: '', by: 0 },
      { lastUpdateTime: kept.version },
    );
    expect(await lookBehindByHand(1)).toBe('ack');
    expect(runs).toEqual(['hand 2: body 2']);
  });

  test('of the toolkit excludes the independent subscriber, whose parked messages the toolkit runs', async () => {
    const { byHand, byToolkit, gates, runs, parkedSeqs } = setUp();
    const running = gate();
    gates.set(1, running);
    const first = byToolkit(1);
    await expect.poll(() => runs).toHaveLength(1);
    expect(await byHand(1)).toBe('nack');
    expect(await byHand(2)).toBe('ack');
    expect(await parkedSeqs()).toEqual([2]);
    running.open();
    expect(await first).toBe('ack processed');
    expect(runs).toEqual(['toolkit 1: body 1', 'toolkit 2: body 2']);
  });

  test('of a dead toolkit process is taken over after expiry, which counts as an attempt', async () => {
    const { hand, byHand, byToolkit, gates, runs, cursor } = setUp({}, true);
    gates.set(1, gate());
    void byToolkit(1);
    await expect.poll(() => runs).toHaveLength(1);
    await manual.time.advance(4_900);
    expect(await byHand(1)).toBe('nack');
    await manual.time.advance(100);
    const held = await hand.claim(await hand.read(), 1);
    expect(held?.cursor).toMatchObject({ attempts: 1, started: 1, by: 1 });
    if (!held) throw new Error('the lease was lost');
    await hand.commit(held, numbered(1));
    expect(await cursor()).toMatchObject({ last: 1, attempts: 0, runId: '' });
  });
});

describe('a blocked stream', () => {
  const blocked = async () => {
    const parts = setUp({ maxAttempts: 1 });
    parts.failing.add(1);
    expect(await parts.byToolkit(1)).toBe('ack parked');
    expect(await parts.cursor()).toMatchObject({
      last: 0,
      runId: '',
      attempts: 1,
      blocked: { seq: 1, reason: 'attempts' },
    });
    expect([await parts.byHand(2), await parts.parkedSeqs()]).toEqual(['ack', [1, 2]]);
    parts.failing.clear();
    return parts;
  };

  test('can be resumed by the independent subscriber', async () => {
    const { hand, sweep, runs } = await blocked();
    expect(await hand.command({ attempts: 0, blocked: null })).toBeDefined();
    expect(await sweep(stream)).toMatchObject({ run: 2 });
    expect(runs.slice(1)).toEqual(['toolkit 1: body 1', 'toolkit 2: body 2']);
  });

  test('continues in the independent subscriber after the toolkit skips a message', async () => {
    const { commands, byHand, runs, cursor } = await blocked();
    expect(await commands.skip(stream, 1)).toMatchObject({ kind: 'done' });
    expect(await cursor()).toMatchObject({ last: 1, attempts: 0, blocked: null, skipped: [1] });
    expect(await byHand(2)).toBe('ack');
    expect(runs.slice(1)).toEqual(['hand 2: body 2']);
  });
});
