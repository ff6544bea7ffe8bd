import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { startRelay } from '../../../src/low-level/relay.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { headStartMs } from '../../../src/shared/outbox/decide.ts';
import { slowMs } from '../../../src/shared/outbox/publishing.ts';
import { type RelayPass, startRuntimeRelay } from '../../../src/shared/outbox/relay.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import { hangMs } from '../../support/time/until.ts';

const databases = await firestoreDatabases();

const manual = manualSystem();
const timed = await firestoreDatabases(manual.time);

function setUp(time: 'real time' | 'manual time') {
  const system = time === 'real time' ? patientSystem : manual;
  const parts = sequencing(time === 'real time' ? databases : timed, system);
  const passes: RelayPass[] = [];
  const running = (more: Partial<Parameters<typeof startRuntimeRelay>[0]> = {}) => {
    const { streams, publisher, leases } = parts;
    const relayed = {
      streams: streams(),
      publisher,
      leases,
      system,
      log: silentLog,
      options: { relayPollMs: 600_000 },
      ...more,
    };
    // Only the runtime can pass `own`.
    const start = more.own ? startRuntimeRelay : startRelay;
    const relay = start({ ...relayed, onPass: (pass) => passes.push(pass) });
    onTestFinished(() => relay.stop());
    return relay;
  };
  return { ...parts, passes, running, strict: parts.sequencer({ topicOrder: 'strict' }) };
}

/**
 * Wraps a store to record when the outbox relay is idle. The relay starts a new database watch each
 * time that it becomes idle.
 */
function withIdlePeriods(store: StreamStore) {
  const rests: { isAnswered: boolean; isOver: boolean }[] = [];
  const watch: StreamStore['watch'] = (fromMs, onNext, onError) => {
    const rest = { isAnswered: false, isOver: false };
    rests.push(rest);
    const answering =
      <T>(listener: (answer: T) => void) =>
      (answer: T) => {
        rest.isAnswered = true;
        listener(answer);
      };
    const stop = store.watch(fromMs, answering(onNext), answering(onError));
    return () => {
      rest.isOver = true;
      stop();
    };
  };
  const isResting = () => rests.at(-1)?.isAnswered && !rests.at(-1)?.isOver;
  return {
    streams: { ...store, watch },
    rests,
    /** Resolves once the relay is idle and has set its wake-up timer. */
    resting: () => vi.waitUntil(isResting, { timeout: hangMs, interval: 2 }),
  };
}

/** Polls `read`. Meanwhile it runs the timers that are already due, without advancing the clock. */
const withoutTimePassing = <T>(read: () => T) =>
  expect.poll(() => manual.time.settled().then(read));

/** The poll interval is ten minutes, so polling wakes no relay unless a test says otherwise. */
describe('a running relay', () => {
  test('publishes existing entries at startup, and wakes for new entries', async () => {
    const { strict, db, streams, outbox, running, publisher, passes } = setUp('real time');
    await strict.publish(draft('k1'));
    const store = streams();
    let isAtRest = false;
    const watched: StreamStore = {
      ...store,
      watch(fromMs, onNext, onError) {
        const told = (dueAtMs: number | undefined) => {
          isAtRest = dueAtMs === undefined;
          onNext(dueAtMs);
        };
        return store.watch(fromMs, told, onError);
      },
    };
    running({ streams: watched });
    const rested = (published: number) =>
      expect.poll(() => [publisher.published.length, isAtRest]).toEqual([published, true]);
    await rested(1);
    await strict.publish(draft('k2'));
    await rested(2);
    await db.runTransaction((tx) => outbox().add(tx, { topic: 't', key: 'k3', data: Buffer.of() }));
    await rested(3);
    expect(passes).toMatchObject(Array(3).fill({ published: 1, failed: 0, dead: 0 }));
  });

  test('wakes when a dead publisher’s entry is due, and not before', async () => {
    const { sequencer, streams, running, publisher } = setUp('manual time');
    const dying = { publish: () => Promise.reject(new Error('dead')) };
    await sequencer({ publisher: dying, options: { handoffMs: 1_000 } }).publish(draft('k1'));
    const watched = withIdlePeriods(streams());
    running({ streams: watched.streams });
    await watched.resting();
    await manual.time.advance(999);
    expect([watched.rests, publisher.numbers()]).toMatchObject([[{ isOver: false }], []]);
    await manual.time.advance(1);
    await expect.poll(() => publisher.numbers()).toEqual([1]);
  });

  test.each(['a stream', 'no stream'])(
    'gives the writer of an entry of %s a head start, until the relay has used the topic',
    async (kind) => {
      const { strict, db, outbox, streams, running, publisher } = setUp('manual time');
      const write = (key: string) =>
        kind === 'a stream'
          ? strict.publish(draft(key))
          : db.runTransaction((tx) => outbox().add(tx, { topic: 't', key, data: Buffer.of() }));
      await write('k1');
      const before = (await db.collection('ptk-outbox').get()).docs.map((entry) => entry.data());
      const watched = withIdlePeriods(streams());
      running({ streams: watched.streams, own: { hasStream: () => false, hasTopic: () => false } });
      await watched.resting();
      expect((await db.collection('ptk-outbox').get()).docs.map((entry) => entry.data())).toEqual(
        before,
      );
      expect([(await db.collection('ptk-relays').get()).size, publisher.published]).toEqual([
        0,
        [],
      ]);
      await manual.time.advance(headStartMs);
      await expect
        .poll(() => manual.time.advance(100).then(() => publisher.published.length))
        .toBe(1);
      await write('k2');
      await withoutTimePassing(() => publisher.published.length).toBe(2);
    },
  );

  test('publishes an entry at once if its own process writes to that topic', async () => {
    const { strict, running, publisher } = setUp('manual time');
    await strict.publish(draft('k1'));
    running({ own: { hasStream: () => false, hasTopic: () => true } });
    await withoutTimePassing(() => publisher.numbers()).toEqual([1]);
  });

  test('polls if the store cannot be watched', async () => {
    const { strict, streams, running, publisher } = setUp('manual time');
    const deaf: StreamStore = {
      ...streams(),
      watch(_fromMs, _onNext, onError) {
        onError(new Error('unimplemented'));
        return () => {};
      },
    };
    const watched = withIdlePeriods(deaf);
    running({ streams: watched.streams, options: { relayPollMs: 100 } });
    await watched.resting();
    await strict.publish(draft('k1'));
    await manual.time.advance(100);
    await expect.poll(() => publisher.numbers()).toEqual([1]);
  });

  test('waits after each pass that could not read a stream', async () => {
    const { strict, streams, running } = setUp('manual time');
    await strict.publish(draft('k1'));
    const { streams: store, resting } = withIdlePeriods(streams());
    const done: string[] = [];
    running({
      streams: {
        ...store,
        pending() {
          done.push('look');
          return Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'down'));
        },
        watch(...args) {
          done.push('rest');
          return store.watch(...args);
        },
      },
    });
    for (const restMs of [0, 100]) {
      await resting();
      await manual.time.advance(restMs);
    }
    await resting();
    expect(done).toEqual(['look', 'rest', 'look', 'rest', 'look', 'rest']);
  });

  test('does not let a constantly busy stream starve other entries', async () => {
    const { strict, db, outbox, running, publisher } = setUp('manual time');
    let isBusy = true;
    let others = 0;
    const busy = {
      async publish(...args: Parameters<typeof publisher.publish>) {
        const ids = await publisher.publish(...args);
        // Keep the stream busy: add one new entry for each published message.
        if (isBusy && args[0] === 'busy') await Promise.all(ids.map(() => add()));
        return ids;
      },
    };
    const add = () => strict.publish(draft(`k${++others}`, { stream: 'busy', topic: 'busy' }));
    onTestFinished(() => {
      isBusy = false;
    });
    await Promise.all(upTo(150).map(add));
    running({ publisher: busy });
    await expect.poll(() => publisher.published.length).toBeGreaterThan(200);
    await strict.publish(draft('k1', { stream: 'other' }));
    await db.runTransaction((tx) =>
      outbox().add(tx, { topic: 't', key: 'alone', data: Buffer.of() }),
    );
    const keys = () =>
      publisher.published.flatMap(({ topic, message }) =>
        topic === 't' ? [message.attributes['ptk-key']] : [],
      );
    // The relay works on one stream for this long before it turns to the others.
    await manual.time.advance(1_000);
    await withoutTimePassing(() => keys().sort()).toEqual(['alone', 'k1']);
  });

  test('publishes to other topics while one topic with many streams does not respond', async () => {
    const { strict, db, outbox, running, publisher } = setUp('manual time');
    const down = gate();
    let unanswered = 0;
    const half = {
      async publish(...args: Parameters<typeof publisher.publish>) {
        if (args[0] !== 'silent') return publisher.publish(...args);
        unanswered += 1;
        await down.opened;
        throw new ToolkitError('SERVICE_UNAVAILABLE', 'down');
      },
    };
    await Promise.all(
      upTo(20).map((n) => strict.publish(draft('k', { stream: `a${n}`, topic: 'silent' }))),
    );
    await db.runTransaction((tx) => outbox().add(tx, { topic: 'silent', key: 'k', data: 'x' }));
    running({ publisher: half });
    onTestFinished(down.open);
    // On Firestore, a relay works on at most 16 streams at a time.
    await expect.poll(() => unanswered).toBe(16);
    await strict.publish(draft('k1', { stream: 'other' }));
    await db.runTransaction((tx) => outbox().add(tx, { topic: 't', key: 'alone', data: 'x' }));
    const keys = () =>
      publisher.published.map(({ message }) => message.attributes['ptk-key']).sort();
    // Each unanswered request may delay the relay by `slowMs`. The clock never reaches the relay's
    // request timeout of 20 s.
    let waitedFor = 0;
    const keysAfterWaiting = async () => {
      const isHeldUp = unanswered > waitedFor;
      waitedFor = unanswered;
      await manual.time.advance(isHeldUp ? slowMs : 0);
      return keys();
    };
    await expect.poll(keysAfterWaiting).toEqual(['alone', 'k1']);
  });

  test('goes on after a pass that failed', async () => {
    const { strict, streams, running, publisher } = setUp('manual time');
    const store = streams();
    let faults = 1;
    const failing: StreamStore = {
      ...store,
      dueStreams(nowMs) {
        if (faults-- > 0) throw new Error('down');
        return store.dueStreams(nowMs);
      },
    };
    await strict.publish(draft('k1'));
    running({ streams: failing });
    await withoutTimePassing(() => publisher.numbers()).toEqual([1]);
  });

  test('on stop finishes and marks its current request, and releases the lease', async () => {
    const { strict, running, publisher, entries, db } = setUp('real time');
    const [entered, go] = [gate(), gate()];
    const slow = {
      async publish(...args: Parameters<typeof publisher.publish>) {
        entered.open();
        await go.opened;
        return publisher.publish(...args);
      },
    };
    await Promise.all(upTo(150).map((n) => strict.publish(draft(`k${n}`))));
    const relay = running({ publisher: slow });
    await entered.opened;
    const stopped = relay.stop();
    go.open();
    await stopped;
    expect(publisher.numbers()).toEqual(upTo(100));
    expect((await entries()).filter(({ state }) => state === 'published')).toHaveLength(100);
    expect(
      (await db.collection('ptk-relays').get()).docs.map((lease) => lease.get('runId')),
    ).toEqual(['']);
  });

  test('does not busy-loop while a stream backs off', async () => {
    const { strict, streams, running, publisher } = setUp('manual time');
    await Promise.all(upTo(3).map((n) => strict.publish(draft(`k${n}`))));
    publisher.refusal = () => new Error('down');
    const store = streams();
    let passes = 0;
    const counted: StreamStore = {
      ...store,
      dueStreams(nowMs) {
        passes += 1;
        return store.dueStreams(nowMs);
      },
    };
    const watched = withIdlePeriods(counted);
    const letPass = async (ms: number) => {
      for (let passedMs = 0; passedMs < ms; passedMs += 50) {
        await watched.resting();
        await manual.time.advance(50);
      }
    };
    running({ streams: watched.streams });
    await letPass(900);
    expect(passes).toBeLessThan(10);
    publisher.refusal = () => undefined;
    await letPass(1_000);
    expect(publisher.numbers()).toEqual([1, 2, 3]);
  });
});
