import { describe, expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { upTo } from '../../support/setups/emulator-sequencing.ts';
import { gate } from '../../support/time/manual-system.ts';
import { fifoTopics, losing } from '../support/emulator-fifo-topics.ts';

const time = manualTime();
const databases = await firestoreDatabases(time);
const setUp = fifoTopics(databases, time);
type World = Awaited<ReturnType<typeof setUp>>;

/** Publishes these messages to stream `s` from a new sequencer, as a separate process would. */
async function publishAll(
  { sequencer, draft }: World,
  numbers: readonly number[],
  publisher?: Publisher,
) {
  const { publish, flush } = sequencer(publisher && { publisher });
  const published = await Promise.all(numbers.map((n) => publish(draft(`k${n}`))));
  // Waits for the background write that marks the outbox entries as published. The outbox relay
  // would publish an unmarked entry again.
  await flush();
  return published;
}
const gapTimeoutMs = 300_000;
const reported = (seq: number, missing: number) => ({
  level: 'error',
  text: 'a stream waits for a number that has not come',
  fields: { stream: 's', epoch: expect.any(Number), seq, missing, waitingMs: gapTimeoutMs },
});

describe('a subscription that is created after sequence number 7', () => {
  async function inMidStream() {
    const world = await setUp();
    await publishAll(world, upTo(7));
    return { ...world, subscription: await world.subscribe() };
  }

  test.each(['firstSeen', 8] as const)('starts with 8 where startAt is %s', async (startAt) => {
    const world = await inMidStream();
    world.consumer({ subscription: world.subscription, startAt });
    await publishAll(world, [8]);
    await world.until(() => expect(world.seqs()).toEqual([8]));
    await publishAll(world, [9, 10]);
    await world.until(async () =>
      expect(await world.cursor()).toMatchObject({ start: 8, last: 10, runId: '' }),
    );
    await world.untilAcked();
    expect([world.seqs(), world.deadLetters.kept, await world.parked()]).toEqual([
      [8, 9, 10],
      [],
      [],
    ]);
  });

  test('waits for 1 by default, reports the gap, and continues with 8 after a reset', async () => {
    const world = await inMidStream();
    const { seqs, parked, until, meter, logged, commands } = world;
    const { sweep } = world.consumer({ subscription: world.subscription });
    await publishAll(world, [8]);
    await until(async () => expect(await parked()).toEqual([8]));
    await world.untilAcked();
    await time.advance(gapTimeoutMs);
    expect(await sweep()).toMatchObject({ run: 0, gaps: 1 });
    expect([seqs(), meter.counts.get('ptk.fifo.gaps'), logged]).toEqual([[], 1, [reported(1, 7)]]);
    expect(await commands(sweep).reset('s', { to: 7 })).toMatchObject({
      kind: 'done',
      status: { last: 8, parked: 0 },
    });
    expect(seqs()).toEqual([8]);
  });
});

describe('sequence number 4 is lost', () => {
  test('5 and 6 are parked, the gap is reported after its timeout, and skip runs both in order', async () => {
    const world = await setUp();
    const { seqs, parked, until, meter, logged, commands, deadLetters } = world;
    const { sweep } = world.consumer({ subscription: await world.subscribe() });
    await publishAll(world, upTo(6), losing(world.publisher, 4));
    await until(async () =>
      expect([seqs(), await parked()]).toEqual([
        [1, 2, 3],
        [5, 6],
      ]),
    );
    await world.untilAcked();
    await time.advance(gapTimeoutMs - 1);
    expect(await sweep()).toEqual({ run: 0, removed: 0, gaps: 1, blocked: 0 });
    expect([meter.counts.get('ptk.fifo.gaps'), logged]).toEqual([undefined, []]);
    await time.advance(1);
    expect(await sweep('s')).toEqual({ run: 0, removed: 0, gaps: 1, blocked: 0 });
    expect([meter.counts.get('ptk.fifo.gaps'), logged]).toEqual([1, [reported(4, 1)]]);
    expect(await commands(sweep).skip('s', 4)).toMatchObject({
      kind: 'done',
      status: { state: 'idle', last: 6, skipped: 1, parked: 0 },
    });
    expect([seqs(), deadLetters.kept]).toEqual([[1, 2, 3, 5, 6], []]);
  });
});

describe('a message that is committed but not published', () => {
  /** Sets up a stream whose messages 1 to 4 have been handled. */
  async function afterFour() {
    const world = await setUp();
    world.consumer({ subscription: await world.subscribe() });
    await publishAll(world, upTo(4));
    await world.until(() => expect(world.seqs()).toEqual([1, 2, 3, 4]));
    return world;
  }
  const handoffMs = 30_000;

  test('is relayed in order after its publisher failed, and a retry keeps its sequence number', async () => {
    const world = await afterFour();
    const { seqs, parked, until, relay, sequencer, draft } = world;
    const down: Publisher = { publish: () => Promise.reject(new Error('the service is down')) };
    const [five] = await publishAll(world, [5], down);
    expect(five).toEqual({ key: 'k5', sequence: 5, epoch: expect.any(Number) });
    await publishAll(world, [6]);
    await until(async () => expect([seqs(), await parked()]).toEqual([[1, 2, 3, 4], [6]]));
    await world.untilAcked();
    expect(await sequencer().publish(draft('k5'))).toMatchObject({ sequence: 5 });
    await time.advance(handoffMs);
    expect(await relay()()).toMatchObject({ published: 1, failed: 0 });
    await until(() => expect(seqs()).toEqual(upTo(6)));
    await world.untilAcked();
    expect(await parked()).toEqual([]);
  });

  test('is relayed in order after its publisher was killed', async () => {
    const world = await afterFour();
    const { seqs, parked, until, relay, entries } = world;
    const killed = gate();
    const dying: Publisher = {
      publish() {
        killed.open();
        return new Promise(() => {});
      },
    };
    void publishAll(world, [5], dying);
    await killed.opened;
    await publishAll(world, [6]);
    await until(async () => expect([seqs(), await parked()]).toEqual([[1, 2, 3, 4], [6]]));
    await world.untilAcked();
    await time.advance(handoffMs);
    expect(await relay()()).toMatchObject({ published: 1, failed: 0 });
    await until(() => expect(seqs()).toEqual(upTo(6)));
    expect((await entries()).filter(({ state }) => state !== 'published')).toEqual([]);
  });

  test('is replaced by a tombstone if its topic rejects it, and the next message runs', async () => {
    const world = await afterFour();
    const { seqs, parked, until, relay, publisher, cursor, entries } = world;
    const refusing: Publisher = {
      publish(topic, messages) {
        if (messages.some(({ data }) => Buffer.from(data).toString() === 'k5'))
          throw new ToolkitError('REFUSED', 'the message is no good');
        return publisher.publish(topic, messages);
      },
    };
    await publishAll(world, [5], {
      publish: () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'down')),
    });
    await publishAll(world, [6]);
    await until(async () => expect(await parked()).toEqual([6]));
    await world.untilAcked();
    await time.advance(handoffMs);
    expect(await relay({ publisher: refusing })()).toMatchObject({ published: 0, dead: 1 });
    await until(() => expect(seqs()).toEqual([1, 2, 3, 4, 6]));
    await until(async () => expect(await cursor()).toMatchObject({ last: 6, skipped: [] }));
    expect((await entries()).find(({ seq }) => seq === 5)).toMatchObject({ state: 'dead' });
  });
});

describe('after sequence number 30', () => {
  /** Sets up a stream whose messages 1 to 30 were handled a minute ago. */
  async function afterThirty() {
    const world = await setUp();
    const { sweep } = world.consumer({ subscription: await world.subscribe() });
    await publishAll(world, upTo(30));
    await world.until(async () =>
      expect(await world.cursor()).toMatchObject({ last: 30, runId: '' }),
    );
    await world.untilAcked();
    await time.advance(60_000);
    world.runs.length = 0;
    return { ...world, sweep };
  }

  test('a deleted counter blocks the stream, and the new epoch’s messages run after a reset', async () => {
    const world = await afterThirty();
    const { db, runs, parked, until, meter, logged, commands, cursor, sweep, deadLetters } = world;
    await db.doc('ptk-streams/s').delete();
    const { publish } = world.sequencer();
    const fresh = await publish(world.draft('new'));
    expect(fresh).toMatchObject({ sequence: 1 });
    await until(async () => expect(await parked()).toEqual([1]));
    await world.untilAcked();
    const { epoch: before } = (await cursor()) ?? {};
    expect(fresh.epoch).toBeGreaterThan(before);
    expect([runs, deadLetters.kept, meter.counts.get('ptk.fifo.blocked epoch')]).toEqual([
      [],
      [],
      1,
    ]);
    const text = 'stream blocked: its publisher numbers in a newer epoch';
    expect(logged).toEqual([
      { level: 'error', text, fields: { stream: 's', epoch: fresh.epoch, before, last: 30 } },
    ]);
    expect(await commands().blocked()).toMatchObject([
      { stream: 's', state: 'blocked', last: 30, blocked: { reason: 'epoch' } },
    ]);
    expect(await commands(sweep).reset('s', {})).toMatchObject({
      kind: 'done',
      status: { state: 'idle', epoch: fresh.epoch, last: 1 },
    });
    await publish(world.draft('newer'));
    await until(() =>
      expect(runs.map(({ seq, data }) => [seq, data])).toEqual([
        [1, 'new'],
        [2, 'newer'],
      ]),
    );
  });

  test('a counter that is set back makes dead letters of the reused sequence numbers', async () => {
    const { db, sequencer, draft, runs, until, deadLetters, cursor } = await afterThirty();
    await db.doc('ptk-streams/s').update({ next: 1 });
    for (const key of ['new', 'newer']) await sequencer().publish(draft(key));
    await until(() => expect(deadLetters.kept).toHaveLength(2));
    const letters = deadLetters.kept.map(({ reason, message }) => [
      reason,
      Buffer.from(message.data).toString(),
    ]);
    expect(letters.sort()).toEqual([
      ['sequenceReused', 'new'],
      ['sequenceReused', 'newer'],
    ]);
    expect([runs, await cursor()]).toMatchObject([[], { last: 30, blocked: null }]);
  });

  test('a deleted cursor parks 31 and reports a gap, until a reset to 30', async () => {
    const world = await afterThirty();
    const { db, runs, seqs, parked, until, meter, logged, commands, sweep } = world;
    await db.doc('ptk-cursors/c~s').delete();
    await publishAll(world, [31]);
    await until(async () => expect(await parked()).toEqual([31]));
    await world.untilAcked();
    await time.advance(gapTimeoutMs);
    expect(await sweep()).toMatchObject({ run: 0, gaps: 1 });
    expect([runs, meter.counts.get('ptk.fifo.gaps'), logged]).toEqual([[], 1, [reported(1, 30)]]);
    expect(await commands().status('s')).toMatchObject({
      state: 'unknown',
      parked: 1,
      lowestParked: { seq: 31 },
    });
    expect(await commands(sweep).reset('s', { to: 30 })).toMatchObject({
      kind: 'done',
      status: { last: 31, parked: 0 },
    });
    await publishAll(world, [32]);
    await until(() => expect(seqs()).toEqual([31, 32]));
  });
});
