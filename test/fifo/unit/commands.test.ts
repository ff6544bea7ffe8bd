import { describe, expect, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { ack } from '../../../src/shared/core/delivery.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import type { FifoHandler } from '../../../src/shared/fifo/fifo.ts';
import { parkedFor } from '../../../src/shared/fifo/store.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import {
  context,
  fifoProcesses,
  leaseMs,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

const poison = () => recording(new Error('poison'));

/**
 * Sets up a blocked stream: message 1 has failed its only attempt, and messages 1 to 3 are parked.
 */
async function blockedStream() {
  const world = fifoProcesses('park');
  const handle = poison();
  const worker = world.process({ options: { leaseMs, maxAttempts: 1 } })(handle);
  for (const number of [1, 2, 3])
    expect(await worker(numbered(number), context())).toEqual(ack('parked'));
  return { ...world, handle, worker };
}

describe('status', () => {
  test('is "unknown" for a stream without messages', async () => {
    const { commands } = fifoProcesses();
    expect(await commands().status('s')).toEqual({
      consumer: 'c',
      stream: 's',
      state: 'unknown',
      last: 0,
      epoch: 0,
      round: 0,
      attempts: 0,
      heldMs: 0,
      triedMs: 0,
      blocked: null,
      skipped: 0,
      parked: 0,
      lowestParked: null,
    });
  });

  test('changes from held to waiting to idle as the stream progresses', async () => {
    const { system, process, commands } = fifoProcesses('park');
    const hold = gate();
    const worker = process()(() => hold.opened);
    await worker(numbered(3), context());
    const first = worker(numbered(1), context());
    await system.time.advance(500);
    const lowestParked = { epoch: 100, seq: 3, parkedAtMs: expect.any(Number) };
    expect(await commands().status('s')).toMatchObject({
      state: 'held',
      heldMs: 2_500,
      last: 0,
      epoch: 100,
      parked: 1,
      lowestParked,
    });
    hold.open();
    await first;
    expect(await commands().status('s')).toMatchObject({ state: 'waiting', heldMs: 0, last: 1 });
    await worker(numbered(2), context());
    expect(await commands().status('s')).toMatchObject({ state: 'idle', last: 3, parked: 0 });
  });

  test('blocked lists only the blocked streams', async () => {
    const { worker, commands } = await blockedStream();
    await worker(numbered(2, { 'ptk-stream': 't' }), context());
    const found = await commands().blocked();
    expect(found).toMatchObject([
      {
        stream: 's',
        state: 'blocked',
        attempts: 1,
        parked: 3,
        blocked: { seq: 1, reason: 'attempts' },
      },
    ]);
  });
});

test('blocked reads at most 50 streams concurrently', async () => {
  const { store, system, commands } = fifoProcesses();
  const blocked = { seq: 1, reason: 'attempts', sinceMs: 5 } as const;
  const found = Array.from({ length: 1_000 }, (_, index) => {
    const record = { ...freshCursor(100, 1), rev: 1, blocked };
    return { stream: `s${index}`, cursor: { record, version: 'v', writtenAtMs: 0, nowMs: 0 } };
  });
  let asked = 0;
  let most = 0;
  const waiting = async () => {
    most = Math.max(most, ++asked);
    await new Promise<void>((resolve) => void system.clock.after(1, resolve));
    asked -= 1;
    return 1;
  };
  const listed = commands({
    store: { ...store, waiting, blockedStreams: async () => found },
  }).blocked();
  expect((await settled(system, listed)).map(({ stream }) => stream)).toEqual(
    found.map(({ stream }) => stream),
  );
  expect(most).toBe(50);
});

describe('resume', () => {
  test('retries the blocked message at once if this process can sweep', async () => {
    const { worker, commands, handle, parked } = await blockedStream();
    const done = await commands({ sweep: worker.sweep }).resume('s');
    expect(done).toMatchObject({
      kind: 'done',
      status: { state: 'idle', last: 3, attempts: 0, blocked: null },
    });
    expect([handle.runs, parked()]).toEqual([[1, 1, 2, 3], []]);
  });

  test('otherwise makes the stream due for the next sweep', async () => {
    const { worker, commands, handle } = await blockedStream();
    expect(await commands().resume('s')).toMatchObject({
      kind: 'done',
      status: { state: 'idle', last: 0, parked: 3 },
    });
    expect(await worker.sweep()).toMatchObject({ run: 3 });
    expect(handle.runs).toEqual([1, 1, 2, 3]);
  });

  test('is refused without a cursor', async () => {
    expect(await fifoProcesses().commands().resume('s')).toEqual({
      kind: 'refused',
      reason: 'stream s has no cursor for consumer c',
    });
  });
});

describe('skip', () => {
  test('dead-letters the parked message, and the stream continues', async () => {
    const { worker, commands, handle, deadLetters, cursor, parked } = await blockedStream();
    expect(await commands({ sweep: worker.sweep }).skip('s', 1)).toMatchObject({
      kind: 'done',
      status: { last: 3, skipped: 1 },
    });
    expect([handle.runs, parked()]).toEqual([[1, 2, 3], []]);
    expect(deadLetters.kept).toMatchObject([{ reason: 'skipped', message: { messageId: 'm1' } }]);
    expect(await cursor()).toMatchObject({ skipped: [1], blocked: null });
    expect(await worker(numbered(1), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'skipped',
    });
  });

  test('leaves the next message due if the command dies after its write', async () => {
    const { commands, worker, handle, parked, store, system } = await blockedStream();
    // A sweep postpones a message that waits behind a gap.
    for (const seq of [2, 3])
      await store.postpone(
        { consumer: 'c', stream: 's', epoch: 100, seq },
        system.clock.nowMs() + 3_600_000,
      );
    const sweep = () => Promise.reject(new Error('killed'));
    await expect(commands({ sweep }).skip('s', 1)).rejects.toThrow('killed');
    await worker.sweep();
    expect([handle.runs, parked()]).toEqual([[1, 2, 3], []]);
  });

  test('continues past a sequence number that never arrived', async () => {
    const { process, commands } = fifoProcesses('park');
    const handle = recording();
    const worker = process()(handle);
    for (const number of [1, 3]) await worker(numbered(number), context());
    expect(await commands({ sweep: worker.sweep }).skip('s', 2)).toMatchObject({
      kind: 'done',
      status: { last: 3 },
    });
    expect(handle.runs).toEqual([1, 3]);
  });

  test('dead-letters a message that is parked during the skip', async () => {
    const { system, process, commands, store, deadLetters, parked } = fifoProcesses('park');
    const worker = process({ options: { leaseMs, maxAttempts: 1 } })(
      recording(new Error('poison')),
    );
    await worker(numbered(1), context());
    await store.unpark({ consumer: 'c', stream: 's', epoch: 100, seq: 1 });
    const look: typeof store.look = async (...args) => {
      const seen = await store.look(...args);
      if (parked().length === 0)
        expect(await worker(numbered(1), context())).toEqual(ack('parked'));
      return seen;
    };
    expect(await commands({ store: { ...store, look } }).skip('s', 1)).toMatchObject({
      kind: 'done',
    });
    await system.time.advance(60_000);
    await worker.sweep();
    expect([parked(), deadLetters.kept]).toMatchObject([
      [],
      [{ reason: 'skipped', message: { messageId: 'm1' } }],
    ]);
  });

  test('is rejected for any sequence number but the next', async () => {
    const { commands, cursor } = await blockedStream();
    const reason = 'sequence number 2 of stream s is not the next one, which is 1';
    expect(await commands().skip('s', 2)).toEqual({ kind: 'refused', reason });
    expect(await cursor()).toMatchObject({ last: 0, skipped: [] });
  });

  test('creates no dead letter if another process changes the stream concurrently', async () => {
    const { store, commands, deadLetters } = await blockedStream();
    let others = 0;
    const put: typeof store.put = async (...args) => {
      if (others++ === 0) await commands().resume('s');
      return store.put(...args);
    };
    const reason = 'stream s was changed by another process; try again';
    expect(await commands({ store: { ...store, put } }).skip('s', 1)).toEqual({
      kind: 'refused',
      reason,
    });
    expect(deadLetters.kept).toEqual([]);
  });

  test('with force, succeeds although the worker whose transaction it ends writes first', async () => {
    const { system, store, process, commands, cursor } = fifoProcesses('park');
    const ended = Promise.withResolvers<void>();
    const running = process()(() => ended.promise)(numbered(1), context());
    await system.time.advance(1);
    const endTransaction = async () => {
      ended.reject(new Error('terminating connection due to administrator command'));
      await running;
      return undefined;
    };
    const forced = commands({ store: { ...store, endTransaction } }).skip('s', 1, { force: true });
    expect(await forced).toMatchObject({ kind: 'done' });
    expect(await cursor()).toMatchObject({ last: 1, skipped: [1] });
  });

  test('reports an unknown outcome if its response is lost and another write follows', async () => {
    const { store, commands, cursor } = await blockedStream();
    const beside: typeof store.beside = (change) => ({
      get: store.get,
      async put(...args) {
        await store.beside(change).put(...args);
        await commands().resume('s');
        // Repeats the write, as the database client does when the response to a write is lost.
        return store.beside(change).put(...args);
      },
    });
    const outcome = await commands({ store: { ...store, beside } }).skip('s', 1);
    expect(outcome).toEqual({
      kind: 'refused',
      reason: expect.stringContaining('may have taken effect'),
    });
    expect(await cursor()).toMatchObject({ last: 1 });
  });

  test('changes nothing if the dead letter cannot be stored', async () => {
    const { commands, cursor, parked } = await blockedStream();
    const deadLetters = { publish: () => Promise.reject(new Error('topic down')) };
    await expect(commands({ deadLetters }).skip('s', 1)).rejects.toThrow('topic down');
    expect([await cursor(), parked()]).toMatchObject([
      { last: 0, runId: '', blocked: { seq: 1 } },
      [1, 2, 3],
    ]);
  });
});

describe('a leased stream', () => {
  test('can be skipped only with force, and the lease holder then commits nothing', async () => {
    const { system, process, commands, cursor } = fifoProcesses('park');
    const hold = gate();
    const first = process()(() => hold.opened)(numbered(1), context());
    await system.time.advance(0);
    const reason = 'stream s is held for up to 3000 ms more; wait, or use force to take it over';
    expect(await commands().skip('s', 1)).toEqual({ kind: 'refused', reason });
    expect(await commands().skip('s', 1, { force: true })).toMatchObject({
      kind: 'done',
      status: { last: 1 },
    });
    hold.open();
    expect(await first).toMatchObject({ kind: 'nack', reason: 'leaseLost' });
    expect(await cursor()).toMatchObject({ last: 1, skipped: [1], runId: '' });
  });

  test('is free ten seconds after the command that held the lease crashed', async () => {
    const { system, records, commands } = fifoProcesses();
    await records.put(
      'c~s',
      { ...freshCursor(100, 1), rev: 3, runId: 'command', leaseMs: 10_000 },
      'absent',
      'forever',
    );
    await system.time.advance(9_999);
    expect(await commands().resume('s')).toMatchObject({ kind: 'refused' });
    await system.time.advance(1);
    expect(await commands().resume('s')).toMatchObject({ kind: 'done' });
  });
});

describe('replay', () => {
  test('handles completed messages again, in a new round', async () => {
    const { process, commands, cursor } = fifoProcesses('park');
    const rounds: unknown[] = [];
    const worker = process()(
      async ({ attributes }, { round }) => void rounds.push([attributes['ptk-seq'], round]),
    );
    for (const number of [1, 2, 3]) await worker(numbered(number), context());
    expect(await commands().replay('s', 2)).toMatchObject({
      kind: 'done',
      status: { last: 1, round: 1 },
    });
    for (const number of [1, 2, 3])
      expect((await worker(numbered(number), context())).kind).toBe('ack');
    expect(rounds).toEqual([
      ['1', undefined],
      ['2', undefined],
      ['3', undefined],
      ['2', 1],
      ['3', 1],
    ]);
    expect(await cursor()).toMatchObject({ last: 3, round: 1 });
  });

  test('handles messages once more despite their dedup records', async () => {
    const { system, process, commands } = fifoProcesses('park');
    const dedup = createDedup({
      consumer: 'c',
      store: memoryRecordStore<DedupRecord>(system.clock),
      system,
      log: silentLog,
    });
    const handle = recording();
    const worker = process()(dedup(handle));
    for (const number of [1, 2]) await worker(numbered(number), context());
    await commands().replay('s', 1);
    for (const number of [1, 2, 1, 2]) await worker(numbered(number), context());
    expect(handle.runs).toEqual([1, 2, 1, 2]);
  });

  test.each<[string, (worker: FifoHandler) => Promise<unknown>]>([
    ['copy', (worker) => worker(numbered(3), context())],
    ['sweep', (worker) => worker.sweep()],
  ])('loses no parked message to a concurrent %s that saw it as completed', async (_, begins) => {
    const { system, process, commands, store } = fifoProcesses('park');
    const handle = recording();
    const worker = process()(handle);
    for (const number of [1, 2, 3]) await worker(numbered(number), context());
    // Simulates a duplicate that a process stored before it died.
    const place = { consumer: 'c', stream: 's', epoch: 100, seq: 3 };
    await store.park(parkedFor(place, numbered(3), 'early', system.clock.nowMs(), 0));
    const hold = gate();
    const unpark: typeof store.unpark = async (...args) => {
      await hold.opened;
      await store.unpark(...args);
    };
    const parts = { consumer: 'c', system, log: silentLog, deadLetters: keptDeadLetters() };
    const late = begins(connectFifo({ ...parts, store: { ...store, unpark } })(handle));
    await system.time.advance(0);
    await commands().replay('s', 2);
    expect(await worker(numbered(3), context())).toEqual(ack('parked'));
    hold.open();
    await late;
    await worker(numbered(2), context());
    expect(handle.runs).toEqual([1, 2, 3, 2, 3]);
  });

  test.each([0, 3, 1.5])('from %s of a stream whose next number is 2 is refused', async (from) => {
    const { process, commands } = fifoProcesses('park');
    await process()(recording())(numbered(1), context());
    const reason = `from is ${from}; it must be an integer from 1 to 2, the next sequence number of stream s`;
    expect(await commands().replay('s', from)).toEqual({ kind: 'refused', reason });
  });
});
