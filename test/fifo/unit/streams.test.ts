import { describe, expect, test } from 'vitest';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { parkedFor } from '../../../src/shared/fifo/store.ts';
import type { Entry } from '../../../src/shared/outbox/decide.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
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
const epoch = (value: number) => ({ 'ptk-epoch': String(value) });
const at = (minute: number) => ({
  'ptk-origin-time': `2026-01-01T00:${String(minute).padStart(2, '0')}:00.000Z`,
});
const parking = () => fifoProcesses('park');

describe('a newer epoch', () => {
  test('blocks the stream, parks its messages and is logged once', async () => {
    const { process, cursor, parked, meter, logged } = parking();
    const handle = recording();
    const deliver = process()(handle);
    await deliver(numbered(1), context());
    expect(await deliver(numbered(1, epoch(200)), context())).toEqual(ack('parked'));
    expect(await deliver(numbered(2, epoch(200)), context())).toEqual(ack('parked'));
    expect(await cursor()).toMatchObject({
      last: 1,
      epoch: 100,
      blocked: { seq: 1, reason: 'epoch' },
    });
    expect([handle.runs, parked(), meter.counts.get('ptk.fifo.blocked epoch')]).toEqual([
      [1],
      [1, 2],
      1,
    ]);
    expect(logged).toHaveLength(1);
  });

  test('still lets late messages of the previous epoch run in order', async () => {
    const { system, process, cursor, parked, commands } = parking();
    const handle = recording();
    const deliver = process()(handle);
    for (const message of [
      numbered(1),
      numbered(1, epoch(200)),
      numbered(3),
      numbered(2),
      numbered(4),
    ])
      await deliver(message, context());
    expect([handle.runs, parked()]).toEqual([[1, 2, 3, 4], [1]]);
    expect(await cursor()).toMatchObject({ last: 4, epoch: 100, blocked: { reason: 'epoch' } });
    await system.time.advance(60_000);
    expect(await commands({ sweep: deliver.sweep }).reset('s', {})).toMatchObject({
      kind: 'done',
      status: { epoch: 200, last: 1 },
    });
  });

  test('is entered at once with follow, and old duplicates are still recognised', async () => {
    const { process, cursor } = parking();
    const handle = recording();
    const deliver = process({ onNewEpoch: 'follow' })(handle);
    await deliver(numbered(1), context());
    expect(await deliver(numbered(2, epoch(200)), context())).toEqual(ack('parked'));
    expect(await deliver(numbered(1, epoch(200)), context())).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 2, epoch: 200, prevEpoch: 100, prevLast: 1 });
    expect(await deliver(numbered(1), context())).toEqual(ack('old'));
    expect(await deliver(numbered(2), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'oldEpoch',
    });
    expect(handle.runs).toEqual([1, 1, 2]);
  });

  test('blocks a stream whose lease has expired, and the former holder nacks', async () => {
    const { system, process, records, cursor } = parking();
    const hold = gate();
    let puts = 0;
    let isCut = true;
    const store: typeof records = {
      get: (key) =>
        isCut && puts > 0
          ? Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'cut off'))
          : records.get(key),
      put: (...args) =>
        isCut && puts++ > 0
          ? Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'cut off'))
          : records.put(...args),
    };
    const outlived = process({ store })(() => hold.opened)(numbered(1), context());
    await system.time.advance(leaseMs);
    expect(await process()(recording())(numbered(1, epoch(200)), context())).toEqual(ack('parked'));
    isCut = false;
    hold.open();
    expect(await settled(system, outlived)).toEqual(nack('leaseLost'));
    expect(await cursor()).toMatchObject({ last: 0, epoch: 100, blocked: { reason: 'epoch' } });
  });

  test('is parked while the stream is leased, and found by the sweep', async () => {
    const { system, process, cursor, parked } = parking();
    void process({ dies: true })(() => new Promise(() => {}))(numbered(1), context());
    await system.time.advance(0);
    const worker = process({ onNewEpoch: 'follow' })(recording());
    expect(await worker(numbered(1, epoch(200)), context())).toEqual(ack('parked'));
    expect(await cursor()).toMatchObject({ epoch: 100 });
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, run: 1 });
    expect([await cursor(), parked()]).toMatchObject([{ epoch: 200, last: 1, prevLast: 0 }, []]);
  });
});

describe('a message that reuses a sequence number', () => {
  test('is dead-lettered if another message has completed that number', async () => {
    const { process, cursor } = parking();
    const deliver = process()(recording());
    for (const number of [1, 2, 3]) await deliver(numbered(number, at(number)), context());
    expect(await deliver(numbered(2, at(2)), context())).toEqual(ack('old'));
    expect(await deliver(numbered(2, { ...at(9), 'ptk-key': 'another' }), context())).toMatchObject(
      {
        kind: 'deadLetter',
        reason: 'sequenceReused',
        detail: 'number 2 is done, and not by this message',
      },
    );
    expect(await cursor()).toMatchObject({ last: 3 });
  });

  test('is dead-lettered if another message is parked under that number', async () => {
    const { process, parked } = parking();
    const handle = recording();
    const deliver = process()(handle);
    expect(await deliver(numbered(2), context())).toEqual(ack('parked'));
    expect(await deliver(numbered(2), context())).toEqual(ack('parked'));
    expect(await deliver(numbered(2, { 'ptk-key': 'another' }), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'sequenceReused',
      detail: 'another message waits under number 2',
    });
    expect(await deliver(numbered(1), context())).toEqual(ack('processed'));
    expect([handle.runs, parked()]).toEqual([[1, 2], []]);
  });

  test('is dead-lettered by the sweep if already parked', async () => {
    const { system, process, records, deadLetters, parked } = parking();
    await process()(recording())(numbered(3, { ...at(9), 'ptk-key': 'another' }), context());
    const done = {
      ...freshCursor(100, 1),
      rev: 1,
      last: 5,
      recent: [{ seq: 3, key: 'k3', originMs: 1 }],
    };
    await records.put('c~s', done, 'absent', 'forever');
    await system.time.advance(60_000);
    expect(await process()(recording()).sweep()).toEqual({ ...nothing, removed: 1 });
    expect([deadLetters.kept, parked()]).toMatchObject([[{ reason: 'sequenceReused' }], []]);
  });

  test('is dead-lettered if found parked by a redelivery of the original', async () => {
    const { process, store, deadLetters, parked } = parking();
    const deliver = process()(recording());
    for (const number of [1, 2, 3]) await deliver(numbered(number, at(number)), context());
    const place = { consumer: 'c', stream: 's', epoch: 100, seq: 2 };
    await store.park(
      parkedFor(place, numbered(2, { ...at(9), 'ptk-key': 'another' }), 'early', 0, 0),
    );
    expect(await deliver(numbered(2, at(2)), context())).toEqual(ack('old'));
    expect([deadLetters.kept, parked()]).toMatchObject([[{ reason: 'sequenceReused' }], []]);
  });
});

describe('a consumer that joins mid-stream', () => {
  test('starts at startAt, and dead-letters lower sequence numbers', async () => {
    const { process, cursor } = parking();
    const handle = recording();
    const deliver = process({ startAt: 8 })(handle);
    expect(await deliver(numbered(7), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'beforeStart',
    });
    expect(await deliver(numbered(8), context())).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 8, start: 8 });
    expect(handle.runs).toEqual([8]);
  });

  test('with firstSeen starts at the lowest sequence number seen within a second', async () => {
    const { system, process, cursor, parked } = parking();
    const handle = recording();
    const deliver = process({ startAt: 'firstSeen', options: { leaseMs } })(handle);
    const deliveries = [deliver(numbered(9), context())];
    await system.time.advance(999);
    deliveries.push(process({ startAt: 'firstSeen' })(handle)(numbered(8), context()));
    await system.time.advance(0);
    expect(await cursor()).toBeUndefined();
    const verdicts = await settled(system, Promise.all(deliveries));
    expect(verdicts.map(({ kind }) => kind)).toEqual(['ack', 'ack']);
    expect([handle.runs, parked()]).toEqual([[8, 9], []]);
    expect(await cursor()).toMatchObject({ last: 9, start: 8 });
    expect(await deliver(numbered(7), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'beforeStart',
    });
  });
});

describe('a diverted stream', () => {
  test('forwards the failed and later messages in order, without affecting other streams', async () => {
    const { system, process, cursor } = parking();
    const handle = recording(new Error('poison'), new Error('poison'));
    const publisher = recordingPublisher();
    const deliver = process({
      onPoison: { divert: { publisher, topic: 'lane' } },
      options: { maxAttempts: 2 },
    })(handle);
    expect(await deliver(numbered(2), context())).toEqual(ack('parked'));
    expect(await deliver(numbered(1), context())).toEqual(nack('failed'));
    await system.time.advance(backOffMs(1));
    expect(await deliver(numbered(1), context())).toEqual(ack('skipped'));
    expect(await deliver(numbered(3), context())).toEqual(ack('skipped'));
    expect(await deliver(numbered(1, { 'ptk-stream': 't' }), context())).toEqual(ack('processed'));
    expect(publisher.numbers()).toEqual([1, 2, 3]);
    expect(publisher.published.map(({ topic }) => topic)).toEqual(['lane', 'lane', 'lane']);
    expect(handle.runs).toEqual([1, 1, 1]);
    expect(await cursor()).toMatchObject({
      last: 3,
      attempts: 0,
      blocked: { seq: 1, reason: 'attempts', lane: 'lane' },
    });
  });

  test('nacks if the divert topic is unavailable or not configured', async () => {
    const { system, process, cursor } = parking();
    const publisher = { publish: () => Promise.reject(new Error('down')) };
    const options = { maxAttempts: 1 };
    const deliver = process({ onPoison: { divert: { publisher, topic: 'lane' } }, options })(
      recording(new Error('poison')),
    );
    expect(await deliver(numbered(1), context())).toEqual(nack('failed'));
    expect(await cursor()).toMatchObject({ last: 0, runId: '', blocked: null });
    const working = process({
      onPoison: { divert: { publisher: recordingPublisher(), topic: 'lane' } },
      options,
    })(recording(new Error('p')));
    await system.time.advance(backOffMs(1));
    expect(await working(numbered(1), context())).toEqual(ack('skipped'));
    expect(await process()(recording())(numbered(2), context())).toEqual(nack('blocked'));
    expect(await cursor()).toMatchObject({ last: 1, runId: '' });
  });
});

describe('a missing sequence number', () => {
  const entry = (state: Entry['state'], hasBody = false) => ({
    state,
    topic: 't',
    message: hasBody ? { data: new Uint8Array(), attributes: { 'ptk-seq': '2' } } : null,
  });
  /**
   * Sets up a gap: message 1 is done, 5 is parked, and `entries` are the outbox entries of 2 to 4.
   */
  async function withGap(
    entries: Record<number, ReturnType<typeof entry>>,
    onMissing: 'report' | 'skip' = 'report',
  ) {
    const world = parking();
    const publisher = recordingPublisher();
    const ledger = { find: async (_stream: string, _epoch: number, seq: number) => entries[seq] };
    const handle = recording();
    const worker = world.process({
      gaps: { ledger, publisher, onMissing },
      options: { leaseMs, gapTimeoutMs: 120_000 },
    })(handle);
    await worker(numbered(1), context());
    await worker(numbered(5), context());
    await world.system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect([world.logged, publisher.published]).toEqual([[], []]);
    await world.system.time.advance(60_000);
    return { ...world, worker, publisher, handle };
  }

  test('is logged with its outbox state, and republished if the outbox has the message', async () => {
    const { worker, publisher, logged, handle } = await withGap({
      2: entry('published', true),
      3: entry('pending'),
    });
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect(publisher.numbers()).toEqual([2]);
    expect(logged.at(-1)?.fields).toMatchObject({
      seq: 2,
      missing: 3,
      'published again': 1,
      pending: 1,
    });
    expect(handle.runs).toEqual([1]);
  });

  test('without an outbox entry is skipped if configured, and dead-lettered if it arrives', async () => {
    const { worker, cursor, handle, meter } = await withGap({}, 'skip');
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1, run: 1 });
    expect([handle.runs, meter.counts.get('ptk.fifo.skipped')]).toEqual([[1, 5], 1]);
    expect(await cursor()).toMatchObject({ last: 5, skipped: [2, 3, 4] });
    expect(await worker(numbered(3), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'skipped',
    });
    expect(await worker(numbered(3, { 'ptk-tombstone': 'late' }), context())).toEqual(ack('old'));
  });

  test('is skipped only up to the first number with an outbox entry', async () => {
    const { worker, cursor, handle } = await withGap({ 3: entry('pending') }, 'skip');
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect([handle.runs, await cursor()]).toMatchObject([[1], { last: 2, skipped: [2] }]);
  });

  test('is not skipped if its message starts during the lookup', async () => {
    const { system, process, cursor, parked } = parking();
    const hold = gate();
    let second: Promise<unknown> | undefined;
    const find = async () => {
      second ??= process()(() => hold.opened)(numbered(2), context());
      await system.time.advance(0);
      return undefined;
    };
    const ledger = { find };
    const gaps = { ledger, publisher: recordingPublisher(), onMissing: 'skip' } as const;
    const worker = process({ gaps, options: { leaseMs, gapTimeoutMs: 0 } })(recording());
    for (const number of [1, 3]) await worker(numbered(number), context());
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect(await cursor()).toMatchObject({ last: 1, by: 2, skipped: [] });
    hold.open();
    expect(await second).toEqual(ack('processed'));
    expect([await cursor(), parked()]).toMatchObject([{ last: 3, skipped: [] }, []]);
  });

  test('is not skipped automatically if the stream has no cursor', async () => {
    const { system, process, cursor, parked } = parking();
    const ledger = { find: async () => undefined };
    const gaps = { ledger, publisher: recordingPublisher(), onMissing: 'skip' } as const;
    const worker = process({ gaps, options: { leaseMs, gapTimeoutMs: 0 } })(recording());
    await worker(numbered(5), context());
    await system.time.advance(60_000);
    expect(await worker.sweep()).toEqual({ ...nothing, gaps: 1 });
    expect([await cursor(), parked()]).toEqual([undefined, [5]]);
  });
});
