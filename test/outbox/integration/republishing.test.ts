import { describe, expect, test } from 'vitest';
import { createSequencer } from '../../../src/low-level/sequencer.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Clock, Publisher } from '../../../src/shared/core/ports.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const system = manualSystem();
const databases = await firestoreDatabases(system.time);
const down = new ToolkitError('SERVICE_UNAVAILABLE', 'down');

/** A publisher whose topics fail with the errors in `failing`. */
function setUp() {
  const world = sequencing(databases, system);
  const failing = new Map<string, Error>();
  const tried: string[] = [];
  const publisher: Publisher = {
    async publish(topic, messages) {
      tried.push(topic);
      const isTombstone = messages.some(({ attributes }) => 'ptk-tombstone' in attributes);
      if (failing.has(topic) && !isTombstone) throw failing.get(topic);
      return world.publisher.publish(topic, messages);
    },
  };
  const sequencer = (more: Parameters<typeof world.sequencer>[0] = {}) =>
    createSequencer({ ...world.parts, publisher, ...more });
  return { ...world, sequencer, failing, tried, numbers: world.publisher.numbers };
}

describe.each(['outbox', 'compact'] as const)('a sequencer in mode %s, without a relay', (mode) => {
  test('publishes a message again after an outage, once', async () => {
    const { sequencer, failing, tried, numbers, entry } = setUp();
    const { publish, close } = sequencer({ mode });
    failing.set('t', down);
    expect(await publish(draft('a'))).not.toHaveProperty('messageId');
    await system.time.advance(1_000);
    await expect.poll(() => tried).toHaveLength(2);
    failing.clear();
    await expect
      .poll(() => system.time.advance(200).then(() => entry('a')))
      .toMatchObject({ state: 'published' });
    await close();
    expect(numbers()).toEqual([1]);
  });

  test('rejects close while messages remain, and publishes all of them in the next', async () => {
    const { sequencer, failing, numbers } = setUp();
    const { publish, close } = sequencer({ mode });
    failing.set('t', down);
    await Promise.all(upTo(130).map((n) => publish(draft(`k${n}`))));
    await expect(close()).rejects.toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
      message: expect.stringMatching(/^130 numbered messages .* s on t wait: .*down.* relay/),
    });
    failing.clear();
    await close();
    expect(numbers()).toEqual(upTo(130));
  });
});

test('the retries end with the database client, and the message stays for a relay', async () => {
  const { sequencer, failing, numbers, client, streams, leases } = setUp();
  const db = client();
  const timers = new Set<unknown>();
  const clock: Clock = {
    ...system.clock,
    after(ms, callback) {
      const cancel = system.clock.after(ms, () => {
        timers.delete(cancel);
        callback();
      });
      timers.add(cancel);
      return () => {
        timers.delete(cancel);
        cancel();
      };
    },
  };
  const first = sequencer({ streams: streams(db), system: { ...system, clock } });
  failing.set('t', down);
  await first.publish(draft('a'));
  await first.flush();
  await db.terminate();
  expect(timers.size).toBe(1);
  await system.time.advance(60_000);
  expect(timers.size).toBe(0);
  await expect(first.close()).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
  failing.clear();
  await sequencer({ leases }).flush('s');
  expect(numbers()).toEqual([1]);
});

test('a message that a relay has published is not published again', async () => {
  const { sequencer, failing, numbers, leases } = setUp();
  const first = sequencer();
  failing.set('t', down);
  await first.publish(draft('a'));
  failing.clear();
  await sequencer({ leases }).flush('s');
  await first.close();
  expect(numbers()).toEqual([1]);
});

test('a failing topic is not tried for each of its streams, and holds up no other topic', async () => {
  const { sequencer, failing, tried, numbers } = setUp();
  const { publish, close } = sequencer();
  failing.set('t', down).set('other', down);
  await Promise.all(upTo(50).map((n) => publish(draft('a', { stream: `s${n}` }))));
  await publish(draft('a', { topic: 'other' }));
  failing.delete('other');
  tried.length = 0;
  await expect(close()).rejects.toThrow('50 numbered messages');
  expect(numbers()).toEqual([1]);
  expect(tried.length).toBeLessThan(20);
});

test('close reports a message that its topic refuses later, and its stream gets a tombstone', async () => {
  const { sequencer, failing, numbers, entry } = setUp();
  const { publish, close } = sequencer();
  failing.set('t', down);
  await publish(draft('a'));
  failing.set('t', new ToolkitError('REFUSED', 'not of the schema'));
  await expect(close()).rejects.toMatchObject({ code: 'REFUSED' });
  expect([numbers(), (await entry('a'))?.state]).toEqual([[1], 'dead']);
});

test.each([
  [true, [1]],
  [false, []],
])('an unconfirmed commit leaves no gap; applied: %s', async (isApplied, published) => {
  const { sequencer, streams, numbers } = setUp();
  const store = streams();
  let isDown = false;
  const unavailable = new ToolkitError('STORE_UNAVAILABLE', 'down');
  const lossy: StreamStore<never> = {
    ...store,
    look: (...args) => (isDown ? Promise.reject(unavailable) : store.look(...args)),
    async append(...args) {
      if (isApplied) await store.append(...args);
      isDown = true;
      throw unavailable;
    },
  };
  const { publish, close } = sequencer({ streams: lossy as never });
  let error: unknown;
  publish(draft('a')).catch((thrown) => (error = thrown));
  await expect.poll(() => isDown).toBe(true);
  await expect
    .poll(() => system.time.advance(5_000).then(() => error))
    .toMatchObject({ code: 'STORE_UNAVAILABLE' });
  // The caller knows of this failure.
  await close();
  isDown = false;
  await close();
  expect(numbers()).toEqual(published);
});

test('with a strict topic order, only a relay publishes', async () => {
  const { sequencer, numbers } = setUp();
  const { publish, close } = sequencer({ topicOrder: 'strict' });
  await publish(draft('a'));
  await close();
  expect(numbers()).toEqual([]);
});
