import { describe, expect, test } from 'vitest';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import {
  backOffMs,
  context,
  fifoProcesses,
  leaseMs,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

const nothing = { run: 0, removed: 0, gaps: 0, blocked: 0 };

/**
 * Sets up a stream in which message 2 and the given messages wait in the database. The worker died
 * after it handled message 1, before it could continue with them.
 */
async function withUndrainedMessages(...numbers: readonly number[]) {
  const world = fifoProcesses('park');
  const { process, records, cursor } = world;
  for (const number of [2, ...numbers]) await process()(recording())(numbered(number), context());
  const write = { ...freshCursor(100, 1), rev: 2, last: 1, started: 1, leaseMs };
  await records.put('c~s', write, 'absent', 'forever');
  return { ...world, cursor };
}

describe('a sweep', () => {
  test('runs orphaned parked messages one minute after they were parked', async () => {
    const { system, process, cursor, parked } = await withUndrainedMessages(3);
    const handle = recording();
    const worker = process()(handle);
    await system.time.advance(59_999);
    expect(await worker.sweep()).toEqual(nothing);
    await system.time.advance(1);
    expect(await worker.sweep()).toEqual({ ...nothing, run: 2 });
    expect([handle.runs, parked()]).toEqual([[2, 3], []]);
    expect(await cursor()).toMatchObject({ last: 3, runId: '', by: 0 });
  });

  test('skips a leased stream, and checks again a minute later', async () => {
    const { system, process } = await withUndrainedMessages();
    const handle = recording();
    const worker = process()(handle);
    await system.time.advance(60_000);
    void process({ dies: true })(() => new Promise(() => {}))(numbered(2), context());
    await system.time.advance(0);
    expect(await worker.sweep()).toEqual(nothing);
    await system.time.advance(59_999);
    expect(await worker.sweep()).toEqual(nothing);
    await system.time.advance(1);
    expect(await worker.sweep()).toEqual({ ...nothing, run: 1 });
    expect(handle.runs).toEqual([2]);
  });

  test('of one leased stream fails if its timer cannot be stored', async () => {
    const { system, process, parked } = await withUndrainedMessages();
    void process({ dies: true })(() => new Promise(() => {}))(numbered(2), context());
    await system.time.advance(0);
    const worker = process({ wake: async () => false })(recording());
    await expect(worker.sweep('s')).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      message: expect.stringContaining('stream timer not stored'),
    });
    expect(parked()).toEqual([2]);
  });

  test('counts the messages of concurrently swept streams', async () => {
    const { system, process, records } = fifoProcesses('park');
    const worker = process()(
      () => new Promise<void>((resolve) => void system.clock.after(10, resolve)),
    );
    for (const stream of ['a', 'b']) {
      for (const number of [2, 3])
        await worker(numbered(number, { 'ptk-stream': stream }), context());
      await records.put(
        `c~${stream}`,
        { ...freshCursor(100, 1), rev: 1, last: 1 },
        'absent',
        'forever',
      );
    }
    await system.time.advance(60_000);
    expect(await settled(system, worker.sweep())).toEqual({ ...nothing, run: 4 });
  });

  test('runs a message once if two sweeps overlap', async () => {
    const { system, process } = await withUndrainedMessages();
    const handle = recording();
    await system.time.advance(60_000);
    const found = await Promise.all([process()(handle).sweep(), process()(handle).sweep()]);
    expect(found.map(({ run }) => run).sort()).toEqual([0, 1]);
    expect(handle.runs).toEqual([2]);
  });

  test('deletes parked copies of completed messages', async () => {
    const { system, process, records, parked } = fifoProcesses('park');
    await process()(recording())(numbered(2), context());
    const write = { ...freshCursor(100, 1), rev: 1, last: 2, started: 2, leaseMs };
    await records.put('c~s', write, 'absent', 'forever');
    await system.time.advance(60_000);
    expect(await process()(recording()).sweep()).toEqual({ ...nothing, removed: 1 });
    expect(parked()).toEqual([]);
  });

  test('counts a gap at once, and records its metric after gapTimeoutMs', async () => {
    const { system, process, meter, parked } = fifoProcesses('park');
    const worker = process({ options: { gapTimeoutMs: 120_000 } })(recording());
    await worker(numbered(3), context());
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect(meter.counts.get('ptk.fifo.gaps')).toBeUndefined();
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect([meter.counts.get('ptk.fifo.gaps'), parked()]).toEqual([1, [3]]);
  });

  test('measures the gap timeout from when the missing sequence number became next', async () => {
    const { system, process, cursor, parked } = fifoProcesses('park');
    const gaps = {
      ledger: { find: async () => undefined },
      publisher: recordingPublisher(),
      onMissing: 'skip',
    } as const;
    const worker = process({ gaps, options: { gapTimeoutMs: 120_000 } })(recording());
    for (const number of [1, 4]) await worker(numbered(number), context());
    await system.time.advance(600_000);
    await worker(numbered(2), context());
    await system.time.advance(119_999);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect([await cursor(), parked()]).toMatchObject([{ last: 2, skipped: [] }, [4]]);
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1, run: 1 });
    expect(await cursor()).toMatchObject({ last: 4, skipped: [3] });
  });

  test('skips a long gap 100 sequence numbers at a time, without restarting the timeout', async () => {
    const { system, process, cursor } = fifoProcesses('park');
    const gaps = {
      ledger: { find: async () => undefined },
      publisher: recordingPublisher(),
      onMissing: 'skip',
    } as const;
    const worker = process({ gaps, options: { gapTimeoutMs: 120_000 } })(recording());
    for (const number of [1, 152]) await worker(numbered(number), context());
    await system.time.advance(120_000);
    await worker.sweep();
    expect(await cursor()).toMatchObject({ last: 101 });
    await system.time.advance(60_000);
    await worker.sweep();
    expect(await cursor()).toMatchObject({ last: 152 });
  });

  test('skips a permanently rejected message that has no tombstone', async () => {
    const { system, process, cursor } = fifoProcesses('park');
    const ledger = { find: async () => ({ state: 'dead', topic: 't', message: null }) as const };
    const worker = process({ gaps: { ledger, publisher: recordingPublisher() } })(recording());
    for (const number of [1, 3]) await worker(numbered(number), context());
    await system.time.advance(300_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1, run: 1 });
    expect(await cursor()).toMatchObject({ last: 3, skipped: [2] });
  });

  test('republishes a missing message with exponential back-off', async () => {
    const { system, process } = fifoProcesses('park');
    const publisher = recordingPublisher();
    const entry = {
      state: 'published',
      topic: 't',
      message: { data: new Uint8Array(), attributes: {} },
    } as const;
    const worker = process({ gaps: { ledger: { find: async () => entry }, publisher } })(
      recording(),
    );
    for (const number of [1, 3]) await worker(numbered(number), context());
    const minutes: number[] = [];
    for (let minute = 1; minute <= 60; minute++) {
      await system.time.advance(60_000);
      await worker.sweep();
      if (publisher.published.splice(0).length > 0) minutes.push(minute);
    }
    expect(minutes).toEqual([5, 6, 10, 11, 20, 21, 40, 41]);
  });

  test('reports a blocked stream without running its messages', async () => {
    const { system, process, parked } = fifoProcesses('park');
    const handle = recording(new Error('poison'));
    const worker = process({ options: { maxAttempts: 1 } })(handle);
    expect(await worker(numbered(1), context())).toEqual(ack('parked'));
    await worker(numbered(2), context());
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, blocked: 1 });
    expect([handle.runs, parked()]).toEqual([[1], [1, 2]]);
  });

  test('does not postpone a stream that a command has resumed since the sweep read it', async () => {
    const { system, process, store, commands, deadLetters } = fifoProcesses('park');
    const handle = recording(new Error('poison'));
    const options = { maxAttempts: 1 };
    await process({ options })(handle)(numbered(1), context());
    await system.time.advance(60_000);
    const postpone: typeof store.postpone = async (place, dueAtMs) => {
      // Ignores the first call of `postpone`, by one minute, which the sweep makes before it reads
      // the stream's state.
      if (dueAtMs > system.clock.nowMs() + 60_000) await commands().resume('s');
      return store.postpone(place, dueAtMs);
    };
    const parts = { consumer: 'c', system, log: silentLog, early: 'park', options } as const;
    const worker = connectFifo({ ...parts, deadLetters, store: { ...store, postpone } })(handle);
    expect(await worker.sweep()).toEqual({ ...nothing, blocked: 1 });
    expect(await worker.sweep()).toEqual({ ...nothing, run: 1 });
  });

  test('continues a resumed stream although its postponement is written late', async () => {
    const { system, process, store, commands, deadLetters } = fifoProcesses('park');
    const handle = recording(new Error('poison'));
    const options = { maxAttempts: 1 };
    await process({ options })(handle)(numbered(1), context());
    await system.time.advance(60_000);
    const late: Parameters<typeof store.postpone>[] = [];
    const postpone: typeof store.postpone = async (...write) => {
      if (write[1] <= system.clock.nowMs() + 60_000) return store.postpone(...write);
      late.push(write);
      throw new Error('no answer');
    };
    const parts = { consumer: 'c', system, log: silentLog, early: 'park', options } as const;
    const worker = connectFifo({ ...parts, deadLetters, store: { ...store, postpone } })(handle);
    await worker.sweep().catch(() => {});
    await commands().resume('s');
    expect(late).toHaveLength(1);
    for (const write of late) await store.postpone(...write);
    expect(await worker.sweep()).toEqual({ ...nothing, run: 1 });
  });

  test('counts a handler failure as an attempt, and continues with other streams', async () => {
    const { system, process, cursor, parked } = await withUndrainedMessages();
    const handle = recording(new Error('down'));
    const worker = process()(handle);
    await worker(numbered(2, { 'ptk-stream': 't' }), context());
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect([handle.runs, parked()]).toEqual([[2], [2, 2]]);
    expect(await cursor()).toMatchObject({ last: 1, runId: '', attempts: 1 });
    await system.time.advance(backOffMs(1));
    expect(await worker(numbered(1), context())).toEqual(ack('old'));
    expect(handle.runs).toEqual([2, 2]);
  });

  test('logs an unreadable stream and continues', async () => {
    const { system, process, logged } = await withUndrainedMessages();
    const handle = recording();
    const broken = process({
      look: (_, { stream }) =>
        stream === 'a' ? Promise.reject(new Error('cursor of another form')) : undefined,
    });
    const worker = broken(handle);
    await worker(numbered(2, { 'ptk-stream': 'a' }), context());
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, run: 1 });
    expect(logged).toContainEqual({
      level: 'error',
      text: 'stream not swept',
      fields: { stream: 'a', reason: 'cursor of another form' },
    });
    expect(handle.runs).toEqual([2]);
  });

  test('reaches other streams behind a stream with 700 parked messages', async () => {
    const { system, process } = fifoProcesses('park');
    const handle = recording();
    const worker = process()(handle);
    for (let number = 2; number < 702; number++) await worker(numbered(number), context());
    await system.time.advance(1);
    await worker(numbered(2, { 'ptk-stream': 't' }), context());
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 2 });
  });

  test('continues with other streams and returns although a handler hangs', async () => {
    const { system, process, records } = await withUndrainedMessages();
    await process()(recording())(numbered(2, { 'ptk-stream': 'a' }), context());
    await records.put(
      'c~a',
      { ...freshCursor(100, 1), rev: 2, last: 1, started: 1, leaseMs },
      'absent',
      'forever',
    );
    await system.time.advance(60_000);
    const runs: string[] = [];
    const worker = process()(async ({ attributes }) => {
      runs.push(attributes['ptk-stream'] ?? '');
      if (attributes['ptk-stream'] === 'a') await new Promise(() => {});
    });
    const swept = worker.sweep();
    await system.time.advance(60_000);
    expect([await swept, runs]).toEqual([{ ...nothing, run: 1 }, ['a', 's']]);
  });

  test('returns after a minute, while a slow handler keeps its concurrency slot', async () => {
    const { system, process, records } = await withUndrainedMessages();
    await process()(recording())(numbered(2, { 'ptk-stream': 'a' }), context());
    await records.put('c~a', { ...freshCursor(100, 1), rev: 2, last: 1 }, 'absent', 'forever');
    await system.time.advance(60_000);
    const hold = gate();
    const worker = process()(({ attributes }) =>
      attributes['ptk-stream'] === 'a' ? hold.opened : Promise.resolve(),
    );
    let places = 0;
    const inPlace = async (work: () => Promise<unknown>) => {
      places += 1;
      await work();
      places -= 1;
    };
    const swept = worker.sweep(undefined, { signal: new AbortController().signal, inPlace });
    await system.time.advance(60_000);
    expect([await swept, places]).toEqual([{ ...nothing, run: 1 }, 1]);
    hold.open();
    await system.time.advance(0);
    expect(places).toBe(0);
  });

  test('continues after the last stream of an interrupted sweep', async () => {
    const { system, store, deadLetters } = fifoProcesses('park');
    const begun: (string | undefined)[] = [];
    const due: typeof store.due = async function* (consumer, nowMs, after) {
      begun.push(after);
      yield* store.due(consumer, nowMs, after);
      if (begun.length === 1) await new Promise(() => {});
    };
    const worker = connectFifo({
      consumer: 'c',
      store: { ...store, due },
      system,
      log: silentLog,
      deadLetters,
    })(recording());
    for (const stream of ['a', 'b']) await worker(numbered(2, { 'ptk-stream': stream }), context());
    await system.time.advance(60_000);
    void worker.sweep();
    await system.time.advance(0);
    await worker(numbered(2, { 'ptk-stream': 'c' }), context());
    await system.time.advance(1);
    expect(await worker.sweep()).toEqual(nothing);
    expect(await worker.sweep()).toEqual(nothing);
    expect(begun).toEqual([undefined, 'b', undefined, undefined]);
  });

  test('runs a stream in a concurrency slot, and starts no message after an abort', async () => {
    const { system, process, parked } = await withUndrainedMessages(3);
    const handle = recording();
    const stop = new AbortController();
    const worker = process()(async (message, { signal }) => {
      stop.abort(new Error('closing'));
      expect(signal.aborted).toBe(true);
      return handle(message, context());
    });
    await system.time.advance(60_000);
    let places = 0;
    const inPlace = async (work: () => Promise<unknown>) => {
      places += 1;
      await work();
    };
    expect(await worker.sweep(undefined, { signal: stop.signal, inPlace })).toEqual({
      ...nothing,
      run: 1,
    });
    expect([places, handle.runs, parked()]).toEqual([1, [2], [3]]);
  });

  test('counts neither a run nor an attempt if the handler nacks', async () => {
    const { system, process, cursor } = await withUndrainedMessages();
    const worker = process()(recording(nack('inProgress', 5)));
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual(nothing);
    expect(await cursor()).toMatchObject({ last: 1, runId: '', attempts: 0 });
  });
});
