import { describe, expect, test } from 'vitest';
import { ack } from '../../../src/shared/core/delivery.ts';
import type { Arrival } from '../../../src/shared/fifo/arrival.ts';
import { type Cursor, freshCursor, skippedNext } from '../../../src/shared/fifo/cursor.ts';
import { isAwaitingRedelivery, triedMs } from '../../../src/shared/fifo/decide-state.ts';
import { decideTurn } from '../../../src/shared/fifo/reconcile/decide.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import {
  backOffMs,
  context,
  fifoProcesses,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';

const arrival = (sequence: number): Arrival => ({
  epoch: 100,
  sequence,
  key: 'k',
  originMs: 1,
  isTombstone: false,
});
const stored = (record: Cursor, nowMs = 0) => ({ record, version: 'v', writtenAtMs: 0, nowMs });

describe('skipped sequence numbers', () => {
  test('are dead-lettered if they arrive late, even after more than 1,000 skips', () => {
    let cursor = { ...freshCursor(100, 1), last: 1 };
    for (let count = 0; count < 1_300; count++) cursor = skippedNext(cursor, `write ${count}`);
    expect([cursor.last, cursor.start, cursor.skipped.length]).toEqual([1_301, 302, 1_000]);
    const late = (sequence: number) => decideTurn(stored(cursor), arrival(sequence));
    expect(late(2)).toMatchObject({ kind: 'ack', letter: { reason: 'beforeStart' } });
    expect(late(301)).toMatchObject({ kind: 'ack', letter: { reason: 'beforeStart' } });
    expect(late(302)).toMatchObject({ kind: 'ack', letter: { reason: 'skipped' } });
    expect(late(1_301)).toMatchObject({ kind: 'ack', letter: { reason: 'skipped' } });
  });
});

describe('a diverted stream', () => {
  const diverted: Cursor = {
    ...freshCursor(100, 1),
    last: 4,
    blocked: { seq: 2, reason: 'attempts', sinceMs: 1, lane: 'lane' },
  };

  test('stays diverted after a skip', () => {
    expect(skippedNext(diverted, 'w')).toMatchObject({ last: 5, blocked: { lane: 'lane' } });
    expect(
      skippedNext({ ...diverted, blocked: { seq: 5, reason: 'attempts', sinceMs: 1 } }, 'w')
        .blocked,
    ).toBeNull();
  });

  test('reports the diverted range on resume, and handles that range after a replay', async () => {
    const lane = recordingPublisher();
    const { process, commands, cursor } = fifoProcesses('park');
    const handle = recording(new Error('poison'));
    const worker = process({
      onPoison: { divert: { publisher: lane, topic: 'lane' } },
      options: { maxAttempts: 1 },
    })(handle);
    for (const number of [1, 2, 3]) await worker(numbered(number), context());
    const outcome = await commands({ sweep: worker.sweep }).resume('s');
    expect(outcome).toMatchObject({
      kind: 'done',
      status: { last: 3 },
      inLane: { topic: 'lane', from: 1, to: 3 },
    });
    await worker(numbered(4), context());
    await commands().replay('s', 1);
    for (const number of [1, 2, 3, 4]) await worker(numbered(number), context());
    expect([handle.runs, (await cursor())?.last]).toEqual([[1, 4, 1, 2, 3, 4], 4]);
  });
});

describe('a failing stream message', () => {
  test('does not count as a gap for 30 minutes while it awaits redelivery', () => {
    const failing = { ...freshCursor(100, 1), last: 1, started: 2, attempts: 3 };
    expect(isAwaitingRedelivery(failing, 1_799_999)).toBe(true);
    expect(isAwaitingRedelivery(failing, 1_800_000)).toBe(false);
    expect(isAwaitingRedelivery({ ...failing, started: 1, attempts: 0 }, 0)).toBe(false);
  });

  /**
   * Sets up a stream whose message 2 has failed once and will fail again, while message 3 waits in
   * the database. The consumer is configured to skip missing messages.
   */
  async function failingOnce() {
    const gaps = {
      ledger: { find: async () => undefined },
      publisher: recordingPublisher(),
      onMissing: 'skip',
    } as const;
    const world = fifoProcesses('park');
    const handle = recording(ack('processed'), new Error('sink down'), new Error('sink down'));
    const retry = { attempts: 10, minMs: 1_000, maxMs: 1_000 };
    const worker = world.process({ gaps, retry })(handle);
    for (const number of [1, 2, 3]) await worker(numbered(number), context());
    const sweepPastGapTimeout = async () => {
      for (let minute = 0; minute < 9; minute++) {
        await world.system.time.advance(60_000);
        await worker.sweep();
      }
    };
    return { ...world, handle, worker, sweepPastGapTimeout };
  }

  test('is retried by sweeps from its parked copy', async () => {
    const { handle, parked, sweepPastGapTimeout } = await failingOnce();
    await sweepPastGapTimeout();
    expect([handle.runs, parked()]).toEqual([[1, 2, 2, 2, 3], []]);
  });

  test('is not skipped by a sweep if only Pub/Sub has it, even after the gap timeout', async () => {
    const { system, store, worker, cursor, sweepPastGapTimeout } = await failingOnce();
    await store.unpark({ consumer: 'c', stream: 's', epoch: 100, seq: 2 });
    await sweepPastGapTimeout();
    expect(await cursor()).toMatchObject({ last: 1, attempts: 1 });
    await worker(numbered(2), context());
    await system.time.advance(backOffMs(2));
    expect(await worker(numbered(2), context())).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 3 });
  });

  test('reports the time since its first attempt', async () => {
    const { system, process, records } = fifoProcesses('park');
    const worker = process()(recording(new Error('no'), new Error('no')));
    await worker(numbered(1), context());
    await system.time.advance(1_000);
    await worker(numbered(1), context());
    await system.time.advance(30_000);
    const found = await records.get('c~s');
    expect(found && triedMs(found)).toBe(31_000);
    await worker(numbered(1), context());
    const done = await records.get('c~s');
    expect(done && triedMs(done)).toBe(0);
  });
});

describe('what the operator is shown', () => {
  const long = 300_000;

  test('blocked lists streams with a hung handler or a missing message after the gap timeout', async () => {
    const { system, process, commands } = fifoProcesses('park');
    const worker = process()(({ attributes }) =>
      attributes['ptk-stream'] === 'hung' ? new Promise(() => {}) : Promise.resolve(),
    );
    const stands = async () =>
      (await commands().blocked()).map(({ stream, state }) => `${stream} ${state}`).sort();
    void worker(numbered(1, { 'ptk-stream': 'hung' }), context());
    await system.time.advance(0);
    await worker(numbered(2, { 'ptk-stream': 'hung' }), context());
    await worker(numbered(1, { 'ptk-stream': 'missing' }), context());
    await worker(numbered(3, { 'ptk-stream': 'missing' }), context());
    await worker(numbered(2, { 'ptk-stream': 'never begun' }), context());
    await system.time.advance(long - 1);
    expect(await stands()).toEqual([]);
    await system.time.advance(1);
    expect(await stands()).toEqual(['hung held', 'missing waiting', 'never begun unknown']);
  });

  test('a sweep logs nothing for a stream that only had no worker', async () => {
    const { system, process, logged } = fifoProcesses('park');
    const before = process({ dies: true })(() => new Promise(() => {}));
    void before(numbered(1), context());
    await system.time.advance(0);
    await process()(recording())(numbered(2), context());
    await system.time.advance(2 * long);

    const handling = Promise.withResolvers<void>();
    const restarted = process()(() => handling.promise);
    await restarted.sweep('s');
    const redelivered = restarted(numbered(1), context());
    await system.time.advance(0);
    await restarted.sweep('s');
    handling.resolve();
    expect([(await redelivered).kind, logged]).toEqual(['ack', []]);
  });

  test('a sweep warns of a handler that outlasts the gap timeout, and logs no error', async () => {
    const { system, process, logged, meter } = fifoProcesses('park');
    const warn = (fields: object, text: string) =>
      void logged.push({ level: 'warn', text, fields });
    const worker = process({ log: { ...silentLog, warn } })(({ attributes }) =>
      attributes['ptk-stream'] === 'hung' ? new Promise(() => {}) : Promise.resolve(),
    );
    for (const stream of ['hung', 'well']) {
      void worker(numbered(1, { 'ptk-stream': stream }), context());
      await system.time.advance(0);
      await worker(numbered(2, { 'ptk-stream': stream }), context());
    }
    const told = async () => {
      await worker.sweep();
      return logged.map(({ text, fields }) => [text, fields]);
    };
    await system.time.advance(long - 1);
    expect(await told()).toEqual([]);
    await system.time.advance(60_000);
    expect(await told()).toEqual([
      [
        'stream waits for a handler that is still running',
        expect.objectContaining({ stream: 'hung', seq: 1, triedMs: long + 59_999 }),
      ],
    ]);
    expect(meter.counts.get('ptk.fifo.stuck')).toBeUndefined();
  });

  test('resume redelivers the parked message, which runs at once', async () => {
    const { process, commands, cursor } = fifoProcesses('park');
    const handle = recording(new Error('no price'));
    const worker = process({ options: { maxAttempts: 1 } })(handle);
    for (const number of [1, 2]) await worker(numbered(number), context());
    const bring = async (message: ReturnType<typeof numbered>) =>
      void (await worker(message, context()));
    expect(await commands({ bring }).resume('s')).toMatchObject({
      kind: 'done',
      status: { last: 2, parked: 0 },
    });
    expect([handle.runs, (await cursor())?.last]).toEqual([[1, 1, 2], 2]);
  });
});

test('a replaced delayed message that arrives after its tombstone is acked as old', async () => {
  const worker = fifoProcesses('park').process()(recording());
  const message = (seq: number, key: string) =>
    numbered(seq, { 'ptk-key': key, 'ptk-origin-time': `2026-01-01T00:00:0${seq}Z` });
  await worker(message(1, 'a'), context());
  await worker(numbered(2, { 'ptk-key': 'b', 'ptk-tombstone': 'replaced' }), context());
  expect(await worker(message(2, 'b'), context())).toEqual(ack('old'));
  expect(await worker(message(2, 'c'), context())).toMatchObject({
    kind: 'deadLetter',
    reason: 'sequenceReused',
  });
});
