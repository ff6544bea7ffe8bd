import { describe, expect, onTestFinished, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { checkedFifoSubscription } from '../../../src/low-level/subscription.ts';
import type { Handler } from '../../../src/shared/core/delivery.ts';
import { pause } from '../../../src/shared/core/time.ts';
import type { FifoParts } from '../../../src/shared/fifo/options.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { listenTo } from '../../support/clients/received.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { fifoTopics } from '../support/emulator-fifo-topics.ts';

const backOffMs = 1_000;
const time = manualTime();
const databases = await firestoreDatabases(time);
const setUp = fifoTopics(databases, time);

/** Creates a subscription that dead-letters a message after five unacked deliveries. */
async function withDeadLetters() {
  const world = await setUp();
  const { pubsub, topic } = world;
  const [dead] = await pubsub.createTopic(`${topic}-dead`);
  const letters = await listenTo(pubsub, `${topic}-dead`);
  onTestFinished(() => letters.close());
  const deadLetterPolicy = { deadLetterTopic: dead.name, maxDeliveryAttempts: 5 };
  const subscription = await world.subscribe({ deadLetterPolicy });
  return {
    ...world,
    subscription,

    taken: () => letters.messages.map(({ attributes }) => Number(attributes['ptk-seq'])),
  };
}

/**
 * Sets up a stream whose message 1 takes 20 s to handle. Resolves once messages 2 to 4 have been
 * published, while the handler of message 1 is still running.
 */
async function withSlowHead(parts: Pick<FifoParts, 'early' | 'options'>) {
  const world = await withDeadLetters();
  const { sequencer, draft, subscription, until, runs } = world;
  const handle: Handler = async ({ attributes }) => {
    if (attributes['ptk-seq'] === '1') await pause(time, 20_000);
  };
  world.consumer({ subscription, handle, ...parts });
  const { publish } = sequencer();
  await publish(draft('k1'));
  await until(() => expect(runs).toHaveLength(1));
  await Promise.all(['k2', 'k3', 'k4'].map((key) => publish(draft(key))));
  return world;
}

describe('with a dead-letter policy of 5 attempts and a first message that takes 20 s', () => {
  test('parked messages run in order afterwards, and none is dead-lettered', async () => {
    const { seqs, parked, until, unacked, untilAcked, taken } = await withSlowHead({});
    await until(async () => expect((await parked()).toSorted()).toEqual([2, 3, 4]));
    await until(() => expect(unacked()).toHaveLength(1));
    for (let second = 0; second < 20; second++) {
      expect(seqs()).toEqual([1]);
      await time.advance(1_000);
    }
    await until(() => expect(seqs()).toEqual([1, 2, 3, 4]));
    await untilAcked();
    expect([await parked(), taken()]).toEqual([[], []]);
  });

  test('held messages run on their first delivery, and none is dead-lettered', async () => {
    const { runs, received, parked, until, unacked, untilAcked, taken } = await withSlowHead({
      options: { holdMs: 30_000 },
    });
    await until(() =>
      expect(unacked().map(({ deliveryAttempts }) => deliveryAttempts)).toEqual([1, 1, 1, 1]),
    );
    await until(() => expect(received).toEqual([4]));
    for (let second = 0; second < 20; second++) {
      expect(runs).toHaveLength(1);
      await time.advance(1_000);
    }
    await until(() =>
      expect(runs.map(({ seq, attempt }) => [seq, attempt])).toEqual(
        [1, 2, 3, 4].map((seq) => [seq, 1]),
      ),
    );
    await untilAcked();
    expect([await parked(), taken()]).toEqual([[], []]);
  });

  test('nacked messages are dead-lettered by Pub/Sub, and the startup check rejects this setup', async () => {
    const { pubsub, subscription, seqs, until, taken } = await withSlowHead({ early: 'nack' });
    await until(() => expect(taken().toSorted()).toEqual([2, 3, 4]));
    expect(seqs()).toEqual([1]);
    const check = checkedFifoSubscription(pubsub.subscription(subscription), {
      early: 'nack',
      leaseMs: 60_000,
      log: silentLog,
    });
    await expect(check).rejects.toThrow(
      'a dead-letter policy after 5 attempts would dead-letter nacked early messages',
    );
  });
});

describe('when the first message of a stream reaches maxAttempts', () => {
  /**
   * Message 1 of stream `s` fails three times, and message 2 waits behind it. A second stream has
   * two messages.
   */
  async function withPoison(onPoison: 'block' | 'deadLetter') {
    const world = await withDeadLetters();
    const { sequencer, draft, subscription } = world;
    const handle: Handler = async ({ data }) => {
      if (Buffer.from(data).toString() === 'poison') throw new Error('no');
    };
    const { sweep } = world.consumer({
      subscription,
      handle,
      onPoison,
      // Without `retry`, manual time has no back-off, and all attempts could run at once.
      retry: { attempts: 3, minMs: backOffMs, maxMs: backOffMs },
      options: { maxAttempts: 3 },
    });
    const { publish } = sequencer();
    for (const key of ['poison', 'k2']) await publish(draft(key));
    for (const key of ['t1', 't2']) await publish(draft(key, { stream: 't' }));
    await world.until(() => expect(world.seqs('t')).toEqual([1, 2]));
    // Message 1 is parked until its back-off ends, so the remaining attempts come from sweeps.
    await world.until(async () => expect((await world.parked()).toSorted()).toEqual([1, 2]));
    for (let retries = 0; retries < 2; retries++) {
      await world.untilAcked();
      await time.advance(backOffMs);
      await sweep('s');
    }
    return { ...world, sweep };
  }

  test('only that stream is blocked and reported, and skip lets the next message run', async () => {
    const {
      seqs,
      parked,
      until,
      untilAcked,
      taken,
      cursor,
      meter,
      logged,
      commands,
      sweep,
      deadLetters,
    } = await withPoison('block');
    await until(async () => expect((await parked()).toSorted()).toEqual([1, 2]));
    await untilAcked();
    expect(await cursor()).toMatchObject({
      last: 0,
      runId: '',
      blocked: { seq: 1, reason: 'attempts' },
    });
    expect([seqs(), taken(), meter.counts.get('ptk.fifo.blocked attempts')]).toEqual([
      [1, 1, 1],
      [],
      1,
    ]);
    expect(logged).toContainEqual({
      level: 'error',
      text: 'stream blocked',
      fields: expect.objectContaining({ stream: 's', seq: 1, attempts: 3 }),
    });
    expect(await commands(sweep).skip('s', 1)).toMatchObject({
      kind: 'done',
      status: { state: 'idle', last: 2, parked: 0 },
    });
    expect([seqs(), taken()]).toEqual([[1, 1, 1, 2], []]);
    expect(deadLetters.kept).toMatchObject([{ reason: 'skipped' }]);
  });

  test("with onPoison 'deadLetter', the message is dead-lettered and the next message runs", async () => {
    const { seqs, parked, until, untilAcked, taken, deadLetters } = await withPoison('deadLetter');
    await until(() => expect(seqs()).toEqual([1, 1, 1, 2]));
    await untilAcked();
    expect(deadLetters.kept).toMatchObject([
      { reason: 'attempts', detail: '3 runs of number 1 failed' },
    ]);
    expect([await parked(), taken()]).toEqual([[], []]);
  });
});
