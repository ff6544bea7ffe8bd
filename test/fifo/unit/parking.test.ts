import { describe, expect, test, vi } from 'vitest';
import { ack, type Handler, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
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
  pulledContext,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

const parking = () => fifoProcesses('park');
const pulled = () => pulledContext(100);
const tooLarge = () =>
  Promise.reject(new ToolkitError('MESSAGE_TOO_LARGE', 'a parked message may take 1000000 bytes'));

describe('an early message', () => {
  test('is parked and acked, and runs in order once the gap closes', async () => {
    const { process, cursor, parked, meter } = parking();
    const handle = recording();
    const deliver = process()(handle);
    expect(await deliver(numbered(3), context())).toEqual(ack('parked'));
    expect(await process()(handle)(numbered(2), context())).toEqual(ack('parked'));
    expect([await cursor(), parked(), handle.runs]).toEqual([undefined, [2, 3], []]);
    expect(await deliver(numbered(1), context())).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 3, runId: '', by: 0 });
    expect([handle.runs, parked(), meter.counts.get('ptk.fifo.parked early')]).toEqual([
      [1, 2, 3],
      [],
      2,
    ]);
  });

  test('is parked while the stream is leased, and run by the lease holder', async () => {
    const { system, process, cursor, parked } = parking();
    const hold = gate();
    const runs: number[] = [];
    const handle = async ({ attributes }: { attributes: Readonly<Record<string, string>> }) => {
      runs.push(Number(attributes['ptk-seq']));
      if (runs.length === 1) await hold.opened;
    };
    const first = process()(handle)(numbered(1), context());
    await system.time.advance(10);
    expect(await process()(handle)(numbered(2), context())).toEqual(ack('parked'));
    hold.open();
    expect([await first, runs, parked()]).toEqual([ack('processed'), [1, 2], []]);
    expect(await cursor()).toMatchObject({ last: 2, runId: '' });
  });

  test('that is too large to park is nacked and counted', async () => {
    const { process, meter, parked } = parking();
    const handle = recording();
    const deliver = process({ park: tooLarge })(handle);
    expect(await deliver(numbered(2), context())).toEqual(nack('early', 100));
    expect([meter.counts.get('ptk.fifo.not_parked'), parked(), handle.runs]).toEqual([1, [], []]);
  });

  test('that is too large to park still sets the start with startAt firstSeen', async () => {
    const { system, process, cursor } = parking();
    const handle = recording();
    const deliver = process({ startAt: 'firstSeen', park: tooLarge })(handle);
    const first = deliver(numbered(7), context());
    await system.time.advance(1);
    const second = process({ startAt: 'firstSeen' })(handle)(numbered(8), context());
    expect((await settled(system, Promise.all([first, second]))).map(({ kind }) => kind)).toEqual([
      'ack',
      'ack',
    ]);
    expect([handle.runs, await cursor()]).toMatchObject([[7, 8], { start: 7, last: 8 }]);
  });

  test('that is redelivered after completion is acked and not parked again', async () => {
    const { process, parked } = parking();
    const handle = recording();
    const deliver = process()(handle);
    await deliver(numbered(2), context());
    await deliver(numbered(1), context());
    expect(await deliver(numbered(2), context())).toEqual(ack('old'));
    expect([handle.runs, parked()]).toEqual([[1, 2], []]);
  });
});

describe('the delivery that triggers a parked message', () => {
  test('is nacked if the parked message fails, and retries it when redelivered', async () => {
    const { system, process, cursor, parked } = parking();
    const failing = recording(undefined as never, new Error('down'));
    const deliver = process()(failing);
    await deliver(numbered(2), context());
    expect(await deliver(numbered(1), context())).toEqual(nack('failed'));
    expect([failing.runs, parked()]).toEqual([[1, 2], [2]]);
    expect(await cursor()).toMatchObject({ last: 1, runId: '', attempts: 1 });
    await system.time.advance(backOffMs(1));
    expect(await deliver(numbered(1), context())).toEqual(ack('old'));
    expect([failing.runs, parked()]).toEqual([[1, 2, 2], []]);
    expect(await cursor()).toMatchObject({ last: 2, attempts: 0 });
  });

  test('has its duplicate nacked while the parked message runs', async () => {
    const { system, process } = parking();
    const hold = gate();
    const handle = async ({ attributes }: { attributes: Readonly<Record<string, string>> }) => {
      if (attributes['ptk-seq'] === '2') await hold.opened;
    };
    await process()(handle)(numbered(2), context());
    const first = process()(handle)(numbered(1), context());
    await system.time.advance(10);
    expect(await process()(handle)(numbered(1), context())).toMatchObject({
      kind: 'nack',
      reason: 'inProgress',
    });
    hold.open();
    expect(await first).toEqual(ack('processed'));
  });

  test.each(['the same', 'another'])(
    'has its pulled duplicate in %s process wait without a nack',
    async (where) => {
      const { system, process } = parking();
      const hold = gate();
      const handle: Handler = async ({ attributes }) =>
        attributes['ptk-seq'] === '2' ? hold.opened : undefined;
      const deliver = process()(handle);
      await deliver(numbered(2), pulled());
      const first = deliver(numbered(1), pulled());
      await system.time.advance(10);
      const answered = vi.fn();
      void (where === 'another' ? process()(handle) : deliver)(numbered(1), pulled()).then(
        answered,
      );
      await system.time.advance(20_000);
      expect(answered).not.toHaveBeenCalled();
      hold.open();
      expect(await first).toEqual(ack('processed'));
      await system.time.advance(250);
      expect(answered).toHaveBeenCalledWith(ack('old'));
    },
  );

  test('runs the parked message when redelivered, once a crashed process’s lease expires', async () => {
    const { system, process, records, parked } = parking();
    const handle = recording();
    await process()(handle)(numbered(2), pulled());
    await records.put(
      'c~s',
      { ...freshCursor(100, 1), rev: 3, last: 1, started: 2, by: 1, runId: 'dead', leaseMs },
      'absent',
      'forever',
    );
    expect(await settled(system, process()(handle)(numbered(1), pulled()))).toEqual(ack('old'));
    expect([handle.runs, parked()]).toEqual([[2], []]);
  });
});

describe('messages parked behind an aborted delivery', () => {
  test('do not start until the nacked message is redelivered', async () => {
    const { process, cursor, parked } = parking();
    const closing = new AbortController();
    const handle = recording();
    const deliver = process()(async (message, context) => {
      if (handle.runs.length === 1) closing.abort(new Error('the pull is closing'));
      return handle(message, context);
    });
    for (const number of [2, 3, 4]) await deliver(numbered(number), context());
    expect(await deliver(numbered(1), closing)).toEqual(nack('inProgress'));
    expect([handle.runs, parked(), await cursor()]).toMatchObject([
      [1, 2],
      [3, 4],
      { last: 2, runId: '', attempts: 0 },
    ]);
    expect(await process()(handle)(numbered(1), context())).toEqual(ack('old'));
    expect([handle.runs, parked()]).toEqual([[1, 2, 3, 4], []]);
  });
});

describe('a backlog of parked messages', () => {
  /** Sets up a stream whose messages 2 to 8 are parked. Each takes ten seconds to handle. */
  async function backlog() {
    const world = parking();
    const handle = recording();
    const deliver = world.process()(async (message, context) => {
      await handle(message, context);
      await new Promise<void>((resolve) => void world.system.clock.after(10_000, resolve));
    });
    for (let number = 2; number <= 8; number++) await deliver(numbered(number), context());
    return { ...world, handle, deliver };
  }

  test('runs for 30 s per push, which is then nacked and continues when redelivered', async () => {
    const { system, deliver, handle, cursor } = await backlog();
    const first = deliver(numbered(1), context());
    await system.time.advance(30_000);
    expect([await first, handle.runs]).toEqual([nack('inProgress'), [1, 2, 3]]);
    expect(await cursor()).toMatchObject({ last: 3, runId: '', attempts: 0 });
    const again = deliver(numbered(1), context());
    await system.time.advance(30_000);
    expect([await again, handle.runs]).toEqual([nack('inProgress'), [1, 2, 3, 4, 5, 6]]);
  });

  test('runs to completion for a pulled message', async () => {
    const { system, deliver, handle } = await backlog();
    const first = deliver(numbered(1), pulledContext(10));
    await system.time.advance(80_000);
    expect([await first, handle.runs]).toEqual([ack('processed'), [1, 2, 3, 4, 5, 6, 7, 8]]);
  });

  test('runs for 30 s in a requested sweep, and to completion in a pull’s sweep', async () => {
    const { system, deliver, handle, store } = await backlog();
    await store.put(
      'c~s',
      { ...freshCursor(100, 1), rev: 1, last: 1, opId: 'x' },
      'absent',
      'forever',
    );
    await system.time.advance(60_000);
    const asked = deliver.sweep();
    await system.time.advance(30_000);
    expect([await asked, handle.runs]).toMatchObject([{ run: 3 }, [2, 3, 4]]);
    const inPlace = async (work: () => Promise<unknown>) => void (await work());
    const pulled = deliver.sweep(undefined, { ...context(), inPlace });
    await system.time.advance(40_000);
    expect([await pulled, handle.runs]).toMatchObject([{ run: 4 }, [2, 3, 4, 5, 6, 7, 8]]);
  });
});

describe('a stream message that has used all its attempts', () => {
  const failing = (times: number) =>
    recording(...Array.from({ length: times }, () => new Error('poison')));

  test('blocks only its own stream, and is parked with all later messages', async () => {
    const { system, process, cursor, parked, meter } = parking();
    const handle = failing(3);
    const deliver = process({ options: { maxAttempts: 3 } })(handle);
    expect(await deliver(numbered(1), context())).toEqual(nack('failed'));
    await system.time.advance(backOffMs(1));
    expect(await deliver(numbered(1), context())).toEqual(nack('failed'));
    await system.time.advance(backOffMs(2));
    expect(await deliver(numbered(1), context())).toEqual(ack('parked'));
    expect(await cursor()).toMatchObject({
      last: 0,
      runId: '',
      attempts: 3,
      blocked: { seq: 1, reason: 'attempts' },
    });
    expect(await deliver(numbered(2), context())).toEqual(ack('parked'));
    expect([parked(), handle.runs, meter.counts.get('ptk.fifo.blocked attempts')]).toEqual([
      [1, 2],
      [1, 1, 1],
      1,
    ]);
    expect(await deliver(numbered(1, { 'ptk-stream': 't' }), context())).toEqual(ack('processed'));
  });

  test('blocks its stream and is nacked if too large to park', async () => {
    const { process, cursor, parked, meter } = parking();
    const deliver = process({ park: tooLarge, options: { maxAttempts: 1 } })(failing(1));
    expect(await deliver(numbered(1), context())).toMatchObject({
      kind: 'nack',
      reason: 'blocked',
    });
    expect(await cursor()).toMatchObject({ last: 0, runId: '', blocked: { seq: 1 } });
    expect(await deliver(numbered(1), context())).toEqual(nack('blocked', 1_000));
    expect([parked(), meter.counts.get('ptk.fifo.not_parked')]).toEqual([[], 2]);
  });

  test('is dead-lettered with onPoison: deadLetter, and the stream continues', async () => {
    const { system, process, cursor, deadLetters } = parking();
    const deliver = process({ onPoison: 'deadLetter', options: { maxAttempts: 2 } })(failing(2));
    await deliver(numbered(2), context());
    expect(await deliver(numbered(1), context())).toEqual(nack('failed'));
    await system.time.advance(backOffMs(1));
    expect(await deliver(numbered(1), context())).toEqual(ack('skipped'));
    expect(deadLetters.kept).toMatchObject([
      { reason: 'attempts', detail: '2 runs of number 1 failed' },
    ]);
    expect(await cursor()).toMatchObject({ last: 2, blocked: null, attempts: 0 });
  });

  test.for(['dead letter', 'diversion'])(
    'does not run again while its %s cannot be published',
    async (route) => {
      const { system, process, cursor, parked } = parking();
      const publisher = {
        publish: vi.fn().mockRejectedValueOnce(new Error('unavailable')).mockResolvedValue([]),
      };
      const onPoison =
        route === 'diversion' ? { divert: { publisher, topic: 'lane' } } : 'deadLetter';
      const retry = { attempts: 1, minMs: 30_000, maxMs: 30_000 };
      const handle = failing(2);
      const deliver = process({
        deadLetters: publisher,
        onPoison,
        retry,
        options: { maxAttempts: 1 },
      })(handle);
      for (let times = 0; times < 2; times++)
        expect(await deliver(numbered(1), context())).toEqual(ack('parked'));
      expect([handle.runs, parked(), await cursor()]).toMatchObject([
        [1],
        [1],
        { last: 0, runId: '', attempts: 1 },
      ]);
      expect((await cursor())?.tried?.failure).toMatchObject({ name: 'Error' });
      await system.time.advance(retry.maxMs);
      expect(await deliver(numbered(1), context())).toEqual(ack('skipped'));
      expect([handle.runs, parked(), await cursor()]).toMatchObject([[1], [], { last: 1 }]);
    },
  );

  test('leaves no dead letter if a tombstone replaces it after its last attempt', async () => {
    const { system, process, cursor, parked } = parking();
    const deadLetters = {
      publish: vi.fn().mockRejectedValueOnce(new Error('unavailable')).mockResolvedValue([]),
    };
    const retry = { attempts: 1, minMs: 30_000, maxMs: 30_000 };
    const handle = failing(1);
    const options = { maxAttempts: 1 };
    const deliver = process({ deadLetters, onPoison: 'deadLetter', retry, options })(handle);
    for (const seq of [1, 2]) await deliver(numbered(seq), context());
    expect(await cursor()).toMatchObject({ last: 0, attempts: 1 });
    await system.time.advance(retry.maxMs);
    const verdict = await deliver(numbered(1, { 'ptk-tombstone': 'erased' }), context());
    expect(deadLetters.publish).toHaveBeenCalledTimes(1);
    expect([verdict, handle.runs, parked()]).toEqual([ack('tombstone'), [1, 2], []]);
    expect(await cursor()).toMatchObject({ last: 2, attempts: 0, blocked: null });
  });

  test('is dead-lettered if the divert topic rejects it, and the stream stays diverted', async () => {
    const { process, cursor, deadLetters } = parking();
    const publisher = recordingPublisher();
    publisher.refusal = (_, [message]) =>
      message?.attributes['ptk-seq'] === '3'
        ? undefined
        : new ToolkitError('REFUSED', 'more than 100 attributes');
    const deliver = process({
      onPoison: { divert: { publisher, topic: 'lane' } },
      options: { maxAttempts: 1 },
    })(failing(1));
    for (const number of [1, 2])
      expect(await deliver(numbered(number), context())).toEqual(ack('skipped'));
    expect(await deliver(numbered(3, { 'ptk-key': ' ' }), context())).toEqual(ack('skipped'));
    expect(deadLetters.kept.map(({ reason, detail }) => [reason, detail])).toEqual([
      ['refused', 'lane: more than 100 attributes'],
      ['refused', 'lane: more than 100 attributes'],
    ]);
    expect([publisher.numbers(), await cursor()]).toMatchObject([
      [3],
      { last: 3, blocked: { lane: 'lane' } },
    ]);
  });

  test('does not run again if its attempts ended in crashes', async () => {
    const { system, process, cursor } = parking();
    for (let deaths = 0; deaths < 3; deaths++) {
      void process({ dies: true, options: { maxAttempts: 2 } })(() => new Promise(() => {}))(
        numbered(1),
        context(),
      );
      await system.time.advance(leaseMs);
    }
    const handle = recording();
    expect(await process({ options: { maxAttempts: 2 } })(handle)(numbered(1), context())).toEqual(
      ack('parked'),
    );
    expect([handle.runs, await cursor()]).toMatchObject([[], { blocked: { seq: 1 } }]);
  });

  test('neither an early delivery nor a returned nack counts as an attempt', async () => {
    const { process, cursor } = parking();
    const deliver = process({ options: { maxAttempts: 1 } })(
      recording(nack('inProgress', 5), nack('inProgress', 5)),
    );
    for (let times = 0; times < 5; times++) await deliver(numbered(3), context());
    expect(await deliver(numbered(1), context())).toEqual(nack('inProgress', 5));
    expect(await deliver(numbered(1), context())).toEqual(nack('inProgress', 5));
    expect(await deliver(numbered(1), context())).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 1, attempts: 0, blocked: null });
  });
});

describe('a commit', () => {
  test('deletes parked copies only of messages that were parked', async () => {
    const { system, store, deadLetters } = parking();
    const beside = vi.spyOn(store, 'beside');
    const deliver = connectFifo({ consumer: 'c', store, system, log: silentLog, deadLetters })(
      recording(),
    );
    for (const seq of [1, 3, 2, 4]) await deliver(numbered(seq), context());
    const deleted = beside.mock.calls.flatMap(([{ unpark }]) => unpark.map(({ seq }) => seq));
    expect(deleted).toEqual([3]);
  });

  test('deletes the parked copy of a resumed message that another process handles', async () => {
    const { process, commands, parked } = parking();
    await process({ options: { maxAttempts: 1 } })(recording(new Error('no')))(
      numbered(1),
      context(),
    );
    await commands().resume('s');
    expect(parked()).toEqual([1]);
    expect(await process()(recording())(numbered(1), context())).toEqual(ack('processed'));
    expect(parked()).toEqual([]);
  });
});

test('the debug log has the delta of a message that waits, and of one behind the cursor', async () => {
  const debug = vi.fn();
  const worker = parking().process({ log: { ...silentLog, debug } })(recording());
  for (const number of [3, 1, 2, 1]) await worker(numbered(number), context());
  expect(debug.mock.calls).toEqual([
    [{ messageId: 'm3', stream: 's', seq: 3, cause: 'early', delta: 3 }, 'waits for its turn'],
    [{ messageId: 'm1', stream: 's', seq: 1, delta: -2 }, 'behind its cursor'],
  ]);
});
