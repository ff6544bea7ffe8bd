import { expect, test } from 'vitest';
import { ack, nack, nackWithWait } from '../../../src/shared/core/delivery.ts';
import type { Stored } from '../../../src/shared/core/ports.ts';
import { waitFor } from '../../../src/shared/core/wait.ts';
import { type Cursor, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { createReplayPreparation } from '../../../src/shared/replay/prepare.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import {
  context,
  fifoProcesses,
  leaseMs,
  numbered,
  recording,
} from '../../support/memory-fifo-processes.ts';

const origin = '0123456789ab';
/** Message n was numbered at second n, so the replay begins with message 2. */
const stampOf = (seq: number) => seq * 1_000_000;
const replay = { fromMs: 1_500, atMs: 20_000, untilMs: 30_000 };

const replayed = (seq: number) =>
  numbered(seq, { 'ptk-source': `o=${origin} n=${seq} t=${stampOf(seq)} p=${stampOf(seq - 1)}` });

function withoutCursor() {
  const world = fifoProcesses('park');
  const prepare = createReplayPreparation({
    consumer: 'c',
    system: { ...world.system, clock: { ...world.system.clock, nowMs: () => replay.atMs } },
    log: silentLog,
    storeTimeoutMs: 1_000,
    keys: {} as never,
    streams: { startAt: 1, cursors: async () => world.store },
  });
  return { ...world, prepare: (seq: number) => prepare(replayed(seq), replay) };
}

/** A stream that has handled messages 1 to 4. */
async function handledFour(more: Partial<Cursor> = {}) {
  const world = withoutCursor();
  const source = { origin, epoch: 100, seq: 4, stamp: stampOf(4) };
  const cursor = { ...freshCursor(100, 1), rev: 1, last: 4, started: 4, source, ...more };
  await world.records.put('c~s', cursor, 'absent', 'forever');
  return world;
}

test.each([
  ['its first message, which is older than the replay', 1],
  ['a replayed message', 3],
])('a stream without a cursor records the replay at %s', async (_, seq) => {
  const { prepare, records } = withoutCursor();
  await prepare(seq);
  expect((await records.get('c~s'))?.record).toMatchObject({
    last: 0,
    replay: { atMs: replay.atMs },
  });
});

test('a message that is ahead of the cursor rewinds a stream that has handled replayed ones', async () => {
  const { prepare, cursor } = await handledFour();
  await prepare(7);
  expect(await cursor()).toMatchObject({ last: 3, replay: { isFinal: false } });
});

test('a stream is not rewound while a run holds it', async () => {
  const { prepare, cursor, system } = await handledFour({ runId: 'other', leaseMs });
  expect([await prepare(2), (await cursor())?.last]).toEqual([nack('inProgress', 1_000), 4]);
  await system.time.advance(leaseMs);
  expect([await prepare(2), (await cursor())?.last]).toEqual([undefined, 1]);
});

test('a further rewind removes the parked message that would otherwise run before the first one', async () => {
  const { prepare, parked, cursor, store } = await handledFour();
  await prepare(5);
  for (const seq of [3, 5]) {
    const place = { consumer: 'c', stream: 's', epoch: 100, seq };
    const times = { parkedAtMs: 0, dueAtMs: 0 };
    await store.park({ ...place, ...times, reason: 'early', message: replayed(seq) });
  }
  await prepare(4);
  expect([(await cursor())?.last, parked()]).toEqual([2, [5]]);
});

test('a worker that knows only an earlier replay does not rewind the stream again', async () => {
  const later = { atMs: replay.atMs + 20_000, last: 1, isFinal: true };
  const { prepare, cursor } = await handledFour({ replay: later });
  await prepare(2);
  expect(await cursor()).toMatchObject({ last: 4, replay: later });
});

/** A plain nack would use up the delivery attempts of a dead-letter policy. */
const storedWait = nackWithWait(waitFor(5_000));

test.each([
  ['no replay', {}],
  ['an earlier replay', { replayAtMs: replay.atMs - 1 }],
])(
  'a delivery that was prepared for %s does not run the message that a stream waits for',
  async (_, known) => {
    const { prepare, process } = await handledFour();
    const handler = recording();
    const deliver = process()(handler);
    await prepare(4);
    expect(await deliver(replayed(3), { ...context(), ...known })).toEqual(storedWait);
    await prepare(2);
    expect(await deliver(replayed(2), { ...context(), ...known })).toEqual(ack('processed'));
    expect(handler.runs).toEqual([2]);
  },
);

test('a delivery that was parked while its stream was rewound removes its parked copy', async () => {
  const { prepare, process, store, records, parked } = await handledFour({ last: 1, started: 1 });
  const deliver = process({
    options: { holdMs: 0 },
    async park(message) {
      const { record, version } = (await records.get('c~s')) as Stored<Cursor>;
      await records.put('c~s', { ...record, rev: 2, last: 4, started: 4 }, version, 'forever');
      await prepare(4);
      return store.park(message);
    },
  })(recording());
  expect([await deliver(replayed(3), context()), parked()]).toEqual([storedWait, []]);
});

test('a worker that cannot know of a replay continues a waiting stream after five minutes', async () => {
  const { prepare, process, system } = await handledFour();
  await prepare(4);
  await system.time.advance(300_000);
  expect(await process()(recording())(replayed(3), context())).toEqual(ack('processed'));
});
