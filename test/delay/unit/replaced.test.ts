import { describe, expect, test } from 'vitest';
import type { PayloadStore } from '../../../src/entry/index.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { createDelays } from '../../../src/shared/delay/client.ts';
import { type DelayLedger, ledgerKeyOf } from '../../../src/shared/delay/ledger.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { gate } from '../../support/time/manual-system.ts';

const context = { signal: new AbortController().signal };
const nowMs = 1_767_225_600_000;
const day = 86_400_000;
const draft = { data: Buffer.from('x'), key: 'k' };
const large = { ...draft, data: Buffer.alloc(100_000, 1) };
const inFive = { id: 'order 7', inMs: 5_000 };
const numbered = (sequence: number) => ({
  'ptk-stream': 's',
  'ptk-epoch': '100',
  'ptk-seq': String(sequence),
});
type World = ReturnType<typeof setUpDelay>;
const numbers = ({ topics }: World) =>
  topics.map(([, { attributes }]) => [Number(attributes['ptk-seq']), attributes['ptk-tombstone']]);

/**
 * A second client of the same ledger. `happens` runs before the client's first write, or after that
 * write, whose response is then lost.
 */
function interrupted(
  world: World,
  when: 'before' | 'answerLost',
  happens: () => Promise<unknown>,
  parts: { payloads?: PayloadStore } = {},
) {
  let isFirst = true;
  const ledger: DelayLedger = {
    ...world.ledger,
    async put(...args) {
      const happensNow = isFirst;
      isFirst = false;
      if (happensNow && when === 'before') await happens();
      const result = await world.ledger.put(...args);
      if (!happensNow || when === 'before') return result;
      await happens();
      throw new ToolkitError('STORE_UNAVAILABLE', 'the answer is lost');
    },
  };
  return createDelays({ ...world.parts, ...parts, ledger });
}

describe('tombstones for replaced messages', () => {
  test('are all published, while the entry stores at most 16', async () => {
    const world = setUpDelay();
    for (let sequence = 1; sequence <= 300; sequence++)
      await world.delays.schedule(
        { ...draft, key: `k${sequence}`, attributes: numbered(sequence) },
        inFive,
      );
    expect(
      (await world.ledger.get(ledgerKeyOf('order 7')))?.record.owed.length,
    ).toBeLessThanOrEqual(16);
    const before = world.topics.length;
    await world.release(world.task(0));
    expect(world.topics.length - before).toBeLessThanOrEqual(17);
    expect(numbers(world).at(-1)).toEqual([300, undefined]);
    expect(new Set(numbers(world).map(([sequence]) => sequence)).size).toBe(300);
  });

  test('are not published for a message that was already released', async () => {
    const world = setUpDelay();
    const ordered = (key: string, publishedMs: number, sequence: number) =>
      testMessage({
        messageId: key,
        publishTimeMs: nowMs + publishedMs,
        attributes: {
          ...numbered(sequence),
          'ptk-key': key,
          'ptk-delay-id': 'order 7',
          'ptk-delay-ms': '1000',
        },
      });
    await world.delay(ordered('a', 0, 5), context);
    await world.release(world.task(0));
    await world.delay(ordered('b', 5_000, 6), context);
    expect(await world.delay(ordered('a', 0, 5), context)).toEqual({
      kind: 'ack',
      reason: 'superseded',
    });
    expect(numbers(world)).toEqual([[5, undefined]]);
  });
});

describe('a tombstone that fails during a Pub/Sub outage is published', () => {
  const later = new ToolkitError('SERVICE_UNAVAILABLE', 'later');

  test('when the call is retried', async () => {
    const world = setUpDelay();
    await world.delays.schedule({ ...draft, attributes: numbered(5) }, inFive);
    const again = () =>
      world.delays.schedule(
        { ...draft, attributes: numbered(6) },
        { id: 'order 7', inMs: 100 * day },
      );
    world.failure.publish = later;
    await expect(again()).rejects.toThrow(later);
    world.failure.publish = undefined;
    await again();
    expect([numbers(world), world.tasks.size]).toEqual([[[5, 'replaced']], 1]);
  });

  test('when the replacing message is redelivered', async () => {
    const world = setUpDelay();
    const ordered = (sequence: number, delayMs: number) =>
      testMessage({
        messageId: `${sequence}`,
        publishTimeMs: nowMs + sequence,
        attributes: {
          ...numbered(sequence),
          'ptk-key': `k${sequence}`,
          'ptk-delay-id': 'order 7',
          'ptk-delay-ms': `${delayMs}`,
        },
      });
    await world.delay(ordered(5, 5_000), context);
    world.failure.publish = later;
    expect(await world.delay(ordered(6, 100 * day), context)).toMatchObject({ kind: 'nack' });
    world.failure.publish = undefined;
    expect(await world.delay(ordered(6, 100 * day), context)).toEqual({
      kind: 'ack',
      reason: 'scheduled',
    });
    expect(numbers(world)).toEqual([[5, 'replaced']]);
  });
});

describe('a sequence number that is scheduled again', () => {
  test.each([inFive, { inMs: 5_000 }])(
    'after a failed call with %j gets no tombstone',
    async (when) => {
      const world = setUpDelay();
      const five = { ...draft, attributes: numbered(5) };
      world.failure.schedule = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
      await expect(world.delays.schedule(five, when)).rejects.toThrow('later');
      world.failure.schedule = undefined;
      await world.delays.schedule(five, when);
      await world.release(world.task(0));
      expect(numbers(world)).toEqual([[5, undefined]]);
    },
  );

  test.each([
    [0, 100],
    [100, 0],
  ])(
    'with another due time, published at %i and %i ms, gets no tombstone',
    async (...publishedMs) => {
      const world = setUpDelay();
      const deliverAt = (ms: number) => ({
        'ptk-deliver-at': new Date(nowMs + 5_000 + ms).toISOString(),
        'ptk-delay-id': 'order 7',
      });
      for (const ms of publishedMs)
        await world.delay(
          testMessage({
            publishTimeMs: nowMs + ms,
            attributes: { ...numbered(5), ...deliverAt(ms), 'ptk-key': 'k' },
          }),
          context,
        );
      await world.release(world.task(0));
      expect(numbers(world)).toEqual([[5, undefined]]);
    },
  );

  test('for another topic is refused, and the first topic keeps its message', async () => {
    const world = setUpDelay({}, {}, { targets: ['other'] });
    await world.delays.schedule({ ...draft, attributes: numbered(5) }, inFive);
    await expect(
      world.delays.schedule({ ...draft, attributes: numbered(5), target: 'other' }, inFive),
    ).rejects.toMatchObject({ code: 'KEY_CONFLICT' });
    await world.release(world.task(0));
    expect(
      world.topics.map(([topic, { attributes }]) => [topic, attributes['ptk-tombstone']]),
    ).toEqual([['final', undefined]]);
  });
});

describe('reusing a delay id', () => {
  test('keeps the payload of a message that is being published', async () => {
    const opened = gate();
    const payloads = memoryPayloadStore();
    const slow: PayloadStore = {
      ...payloads,
      get: (ref) => opened.opened.then(() => payloads.get(ref)),
    };
    const world = setUpDelay({}, { payloads: slow }, { payloads });
    await world.delays.schedule(large, { id: 'order 7', inMs: 0 });
    const released = world.dispatched(world.task(0) ?? expect.fail());
    await world.system.time.settled();
    await world.delays.schedule({ ...draft, key: 'l' }, inFive);
    opened.open();
    await released;
    expect([world.topics.map(([, { data }]) => data.length), world.deadLetters.kept]).toEqual([
      [100_000],
      [],
    ]);
  });

  test('from a second subscription keeps the payload that the first subscription stored', async () => {
    const world = setUpDelay();
    const { data } = large;
    const attributes = { 'ptk-delay-id': 'order 7', 'ptk-delay-ms': '5000' };
    const reasons = [];
    for (const subscription of ['projects/p/subscriptions/a', 'projects/p/subscriptions/b'])
      reasons.push(
        await world.delay(
          testMessage({ data, subscription, publishTimeMs: nowMs, attributes }),
          context,
        ),
      );
    expect(reasons).toMatchObject([{ reason: 'scheduled' }, { reason: 'superseded' }]);
    expect(await world.release(world.task(0))).toMatchObject({ kind: 'published' });
  });

  test('reports a cancellation that happens after the write’s response is lost', async () => {
    const world = setUpDelay();
    const delays = interrupted(world, 'answerLost', () => world.delays.cancel('order 7'));
    const scheduled = delays.schedule(draft, inFive);
    await world.system.time.advance(1_000);
    expect(await scheduled).toMatchObject({ state: 'cancelled' });
    expect(world.tasks.size).toBe(0);
  });
});

test('a write whose response is lost does not overwrite a newer message', async () => {
  const world = setUpDelay();
  const delays = interrupted(world, 'answerLost', () =>
    world.delays.schedule({ ...draft, key: 'l', attributes: numbered(6) }, inFive),
  );
  const scheduled = delays.schedule({ ...draft, attributes: numbered(5) }, inFive);
  await world.system.time.advance(1_000);
  expect(await scheduled).toMatchObject({ key: 'l', generation: 2 });
  await world.release(world.task(0));
  expect(numbers(world).filter(([, tombstone]) => !tombstone)).toEqual([[6, undefined]]);
});

test('reschedule extends the payload retention of a concurrent replacement', async () => {
  const keptUntil = new Map<string, number>();
  const store = memoryPayloadStore();
  const payloads: PayloadStore = {
    ...store,
    put(ref, bytes, keepMs) {
      keptUntil.set(ref.id, nowMs + keepMs);
      return store.put(ref, bytes, keepMs);
    },
  };
  const world = setUpDelay({}, {}, { payloads });
  await world.delays.schedule(large, inFive);
  const delays = interrupted(
    world,
    'before',
    () => world.delays.schedule({ ...large, key: 'l' }, inFive),
    { payloads },
  );
  expect(await delays.reschedule('order 7', nowMs + 400 * day)).toMatchObject({
    outcome: 'rescheduled',
  });
  const payload = (await world.ledger.get(ledgerKeyOf('order 7')))?.record.payload;
  expect(keptUntil.get(payload?.id ?? '')).toBe(nowMs + 445 * day);
});

test('reschedule returns tooLate for a large message that is published concurrently', async () => {
  const world = setUpDelay();
  await world.delays.schedule(large, { id: 'order 7', inMs: 0 });
  const payloads: PayloadStore = {
    ...world.payloads,
    get: (ref) => world.release(world.task(0)).then(() => world.payloads.get(ref)),
  };
  expect(
    await createDelays({ ...world.parts, payloads }).reschedule('order 7', nowMs + day),
  ).toEqual({ outcome: 'tooLate' });
});

test('an unconfirmed entry without an id is cancelled when the store recovers', async () => {
  const world = setUpDelay();
  let isDown = false;
  const down = new ToolkitError('STORE_UNAVAILABLE', 'down');
  const answering =
    <A extends unknown[], R>(call: (...args: A) => Promise<R>) =>
    async (...args: A) => {
      if (isDown) throw down;
      return call(...args);
    };
  const put = answering(world.ledger.put);
  const ledger: DelayLedger = {
    ...world.ledger,
    get: answering(world.ledger.get),
    look: answering(world.ledger.look),
    async put(...args) {
      const result = await put(...args);
      if (world.names.size > 0) return result;
      isDown = true;
      throw down;
    },
  };
  const first = createDelays({ ...world.parts, ledger }).schedule(draft, { inMs: day });
  const failed = expect(first).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' });
  for (let second = 0; second < 15; second++) await world.system.time.advance(1_000);
  await failed;
  isDown = false;
  await world.delays.schedule(draft, { inMs: day });
  for (let second = 0; second < 70; second++) await world.system.time.advance(1_000);
  expect(await world.repair()).toMatchObject({ checked: 1, rearmed: 0 });
  expect(world.tasks.size).toBe(1);
});

test('an entry without an id is cancelled if its task fails, so a retry leaves one task', async () => {
  const world = setUpDelay();
  world.failure.schedule = new ToolkitError('SERVICE_UNAVAILABLE', 'later');
  await expect(world.delays.schedule(draft, { inMs: 5_000 })).rejects.toThrow('later');
  world.failure.schedule = undefined;
  await world.delays.schedule(draft, { inMs: 5_000 });
  await world.system.time.advance(60_000);
  await world.repair();
  expect(world.tasks.size).toBe(1);
});
