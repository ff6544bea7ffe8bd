import { describe, expect, test } from 'vitest';
import { ack } from '../../../../src/shared/core/delivery.ts';
import type { Message } from '../../../../src/shared/core/message.ts';
import { type Cursor, freshCursor } from '../../../../src/shared/fifo/cursor.ts';
import type { Directive } from '../../../../src/shared/fifo/directives/decide.ts';
import type { FifoHandler } from '../../../../src/shared/fifo/fifo.ts';
import { withReplayCancelled } from '../../../../src/shared/fifo/replay/decide-progress.ts';
import { replayedFrom } from '../../../../src/shared/fifo/replay/rewind.ts';
import {
  context,
  fifoProcesses,
  leaseMs,
  numbered,
} from '../../../support/setups/memory-fifo-processes.ts';

const origin = '0123456789ab';
/** Message n got its sequence number at second n, so a replay from 1.5 s begins with message 2. */
const stampOf = (seq: number) => seq * 1_000_000;
const replay = { fromMs: 1_500, atMs: 20_000, untilMs: 30_000 };
const cancelled = withReplayCancelled({ replay }, 40_000);
const ended: Directive = { endedReplay: { ...replay, endedMs: 40_000, result: 'finished' } };

const sourced = (seq: number, more = '', stamp = stampOf(seq), previous = stampOf(seq - 1)) =>
  numbered(seq, { 'ptk-source': `o=${origin} n=${seq} t=${stamp} p=${previous}${more}` });

function withoutCursor(early: 'park' | 'nack' = 'park') {
  const world = fifoProcesses(early);
  const runs: number[] = [];
  const state = { directive: { replay } as Directive, onRun(_seq: number) {} };
  const parts = { options: { holdMs: 0 }, directive: () => state.directive };
  const worker = world.process(parts)(async ({ attributes }) => {
    runs.push(Number(attributes['ptk-seq']));
    state.onRun(Number(attributes['ptk-seq']));
  });
  /** Delivers the messages in turn, and returns the result (ack or nack) of the last delivery. */
  const deliver = async (...messages: (number | Message)[]) => {
    const verdicts = [];
    for (const one of messages)
      verdicts.push(await worker(typeof one === 'number' ? sourced(one) : one, context()));
    return verdicts.at(-1);
  };
  const park = async (...seqs: number[]) => {
    const place = { consumer: 'c', stream: 's', epoch: 100, parkedAtMs: 0, dueAtMs: 0 };
    for (const seq of seqs)
      await world.store.park({ ...place, seq, reason: 'early', message: sourced(seq) });
  };
  return { ...world, runs, state, worker, deliver, park };
}

const source = { origin, epoch: 100, seq: 4, stamp: stampOf(4) };
const afterFour = { ...freshCursor(100, 1), rev: 1, last: 4, started: 4, source };

/** Sets up a stream whose messages 1 to 4 have been handled. */
async function handledFour(more: Partial<Cursor> = {}, early?: 'nack') {
  const world = withoutCursor(early);
  await world.records.put('c~s', { ...afterFour, ...more }, 'absent', 'forever');
  return world;
}

describe('the rewind', () => {
  test('does not repeat the messages of a stream that begins during the replay', async () => {
    const { deliver, park, runs } = withoutCursor();
    await park(2, 3);
    await deliver(1, 2, 3);
    expect(runs).toEqual([1, 2, 3]);
  });

  test.each([[[4, 3, 2, 5]], [[5, 3, 4, 2]], [[2, 5, 2, 4, 3, 3]]])(
    'orders the deliveries %j',
    async (order) => {
      const { deliver, runs } = await handledFour();
      await deliver(1, ...order);
      expect(runs).toEqual([2, 3, 4, 5]);
    },
  );

  test('comes before a new message whose predecessor was skipped', async () => {
    const { deliver, runs } = await handledFour({ last: 5, skipped: [5] });
    const five = sourced(5, '', stampOf(31), stampOf(4));
    const six = sourced(6, '', stampOf(32), stampOf(31));
    await deliver(six, 2, 3, 4, five);
    expect([runs.slice(0, 3), runs.at(-1)]).toEqual([[2, 3, 4], 6]);
  });

  test('waits while a run holds the stream', async () => {
    const { deliver, runs, system } = await handledFour({ runId: 'other', leaseMs });
    expect([(await deliver(2))?.kind, runs]).toEqual(['nack', []]);
    await system.time.advance(leaseMs);
    expect([await deliver(2), runs]).toEqual([ack('processed'), [2]]);
  });

  test('is not repeated by a worker that knows only an earlier replay', async () => {
    const later = { atMs: replay.atMs + 20_000, last: 1, isFinal: true };
    const { deliver, cursor } = await handledFour({ replay: later });
    await deliver(2);
    expect(await cursor()).toMatchObject({ last: 4, replay: later });
  });

  test.each([
    ['a sweep', (worker) => worker.sweep('s')],
    ['a duplicate of an older message', (worker) => worker(sourced(1), context())],
    ['a later message', (worker) => worker(sourced(6), context())],
  ] satisfies [string, (worker: FifoHandler) => unknown][])(
    'precedes a parked message that %s finds',
    async (_, find) => {
      const { deliver, park, worker, runs } = await handledFour();
      await park(4, 5, 6);
      await find(worker);
      expect(runs).toEqual([]);
      await deliver(2, 3, 4, 5, 6);
      expect(runs).toEqual([2, 3, 4, 5, 6]);
    },
  );

  test('ends a run of parked messages', async () => {
    const { deliver, park, worker, state, runs } = await handledFour();
    await park(5, 6, 7);
    state.directive = {};
    state.onRun = () => (state.directive = { replay });
    await worker.sweep('s');
    await deliver(2, 3, 4, 5, 6, 7);
    expect(runs).toEqual([5, 2, 3, 4, 5, 6, 7]);
  });

  test.each([
    ['no replay', {}],
    ['an earlier replay', { replay: { ...replay, atMs: replay.atMs - 1 } }],
  ])('holds up a worker that knows %s for five minutes', async (_, known) => {
    const { deliver, worker, system, state, runs } = await handledFour();
    await deliver(4);
    state.directive = known;
    expect(await deliver(3)).toEqual(ack('parked'));
    await system.time.advance(299_000);
    await worker.sweep('s');
    expect(runs).toEqual([]);
    await system.time.advance(1_000);
    await worker.sweep('s');
    expect(runs).toEqual([3, 4]);
  });

  test('stops looking for the first message of a replay that was replaced', async () => {
    const { deliver, state } = await handledFour();
    await deliver(4);
    state.directive = { replay: { fromMs: 4_500, atMs: 40_000, untilMs: 50_000 } };
    expect(await deliver(3)).toEqual(ack('processed'));
  });
});

describe('a delayed message that was numbered before the replayed time', () => {
  const delayed = (publishTimeMs: number) => ({ ...sourced(1, ' d=4'), publishTimeMs });
  const follower = sourced(4, ' w=1:4');

  test.each([
    ['arrives first', [delayed(3_600), follower], [1, 4]],
    ['arrives last', [follower, delayed(3_600)], [1, 4]],
    ['was also published before', [follower, delayed(3_400)], [4]],
  ])('%s', async (_, messages, expected) => {
    const { deliver, worker, state, runs } = await handledFour();
    state.directive = { replay: { ...replay, fromMs: 3_500 } };
    await deliver(...messages);
    await worker.sweep('s');
    expect(runs).toEqual(expected);
  });
});

describe('when the replay has ended', () => {
  test.each([
    ['no message', [], [5]],
    ['only the later messages', [4], [4, 5]],
    ['messages with a gap', [2, 4], [2, 4, 5]],
  ])('a stream that has received %s continues', async (_, received, expected) => {
    const { deliver, worker, state, runs, parked } = await handledFour();
    await deliver(...received, 5);
    expect([(await worker.sweep('s')).gaps, runs.includes(5)]).toEqual([0, false]);
    state.directive = ended;
    await worker.sweep('s');
    expect([await deliver(3), runs, parked()]).toEqual([ack('old'), expected, []]);
  });

  test.each([
    ['only the later messages', [5, 4, 3], [3, 4, 5]],
    ['messages with a gap', [5, 2], [2, 5]],
  ])('a stream that has nacked %s runs them all', async (_, retained, expected) => {
    const { deliver, state, runs, system } = await handledFour({}, 'nack');
    await deliver(...retained);
    await system.time.advance(720_000);
    const endedMs = system.clock.nowMs();
    state.directive = { endedReplay: { ...replay, endedMs, result: 'finished' } };
    for (let minutes = 0; minutes <= 20; minutes += 5) {
      await deliver(...retained);
      await system.time.advance(300_000);
    }
    expect(runs).toEqual(expected);
  });

  test('a stream still waits for a message that it has never handled', async () => {
    const { deliver, worker, state, runs, cursor } = await handledFour();
    await deliver(6);
    state.directive = ended;
    await worker.sweep('s');
    expect([runs, await cursor()]).toMatchObject([[], { last: 4, round: 0, rewind: null }]);
  });

  test('a stream that an operator has rewound alone keeps waiting', async () => {
    const marked = { ...afterFour, replay: { atMs: replay.atMs, last: 1, isFinal: true } };
    const { deliver, state, runs } = await handledFour(replayedFrom(marked, 'id', 3));
    state.directive = cancelled;
    await deliver(5, 4, 3);
    expect(runs).toEqual([3, 4, 5]);
  });
});

describe('a cancellation', () => {
  test('stops a stream in the middle of its replay', async () => {
    const { deliver, worker, state, runs, parked } = await handledFour();
    state.onRun = (seq) => {
      if (seq === 3) state.directive = cancelled;
    };
    await deliver(5, 4, 3, 2);
    await worker.sweep('s');
    expect([runs, parked()]).toEqual([[2, 3, 5], []]);
  });

  test('restores a block and the skipped sequence numbers, also after a second replay', async () => {
    const before = {
      skipped: [3],
      attempts: 10,
      blocked: { seq: 5, reason: 'attempts' as const, sinceMs: 1 },
    };
    const { deliver, state, runs, cursor } = await handledFour(before);
    await deliver(5);
    state.directive = { replay: { ...replay, atMs: replay.atMs + 1 } };
    await deliver(4);
    state.directive = withReplayCancelled(state.directive, 40_000);
    await deliver(6);
    expect([runs, await cursor()]).toMatchObject([[], { ...before, last: 4, round: 0, source }]);
  });

  test('passes no message that a restored publisher has numbered again', async () => {
    const { deliver, state, runs } = await handledFour();
    await deliver(sourced(2, '', stampOf(12)));
    state.directive = cancelled;
    await deliver(sourced(3, '', stampOf(13), stampOf(12)));
    expect(runs).toEqual([2, 3]);
  });
});
