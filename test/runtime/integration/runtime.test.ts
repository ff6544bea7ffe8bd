import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { dedupService } from '../../../functions/dedup.ts';
import { fifoService } from '../../../functions/fifo.ts';
import { streamCommandsOf } from '../../../src/operator/streams/runtime-commands.ts';
import { configOf, type Overrides } from '../../../src/runtime/config/config.ts';
import type { Program } from '../../../src/runtime/config/settings.ts';
import { deadLettersOf } from '../../../src/runtime/context/dead-letters.ts';
import { createRuntime } from '../../../src/runtime/runtime.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type { Store } from '../../../src/shared/backends/store/store.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import { parkedFor } from '../../../src/shared/fifo/store.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import { until } from '../../support/time/until.ts';

const databases = await firestoreDatabases();

/**
 * Starts the toolkit on a Firestore store that is extended by `more`, to simulate the additional
 * methods of a SQL store.
 */
function runtimeOn(
  program: Program,
  more: Partial<Store<unknown>>,
  overrides: Overrides = {},
  failures = 0,
) {
  const { projectId, client } = databases.open();
  const publisher = recordingPublisher();
  const events: string[] = [];
  const runtime = createRuntime(configOf(program, { GOOGLE_CLOUD_PROJECT: projectId }, overrides), {
    async store() {
      if (events.push('opened') <= failures) throw new Error('the database is down');
      return { ...firestoreStore(client(), patientSystem.clock), ...more } as Store<unknown>;
    },
    broker: { publisher, getTopic: async () => ({}) } as never,
    tasks: {
      schedulerFor: () => ({}),
      load: () => Promise.reject(new Error('no such package')),
    } as never,
    system: patientSystem,
    log: silentLog,
    close: async () => void events.push('closed'),
  });
  onTestFinished(runtime.close);
  return { runtime, publisher, events };
}

describe('a runtime', () => {
  test('opens its store at the first call that needs it, once, and again after a failure', async () => {
    const { runtime, publisher, events } = runtimeOn('connect', {}, { relay: false }, 1);
    await runtime.publish('orders', [{ text: 'plain' }], undefined);
    expect(events).toEqual([]);
    const inStream = (text: string) =>
      runtime.publish('orders', [{ text, stream: 's' }], undefined);
    await expect(inStream('lost')).rejects.toThrow('the database is down');
    const published = await Promise.all(['a', 'b', 'c'].map(inStream));
    expect(published.flat().map(({ sequence }) => sequence)).toEqual([1, 2, 3]);
    await runtime.close();
    expect([events, publisher.numbers('s')]).toEqual([
      ['opened', 'opened', 'closed'],
      [1, 2, 3],
    ]);
  });

  test('accepts no delayed message if the client of Cloud Tasks cannot be loaded', async () => {
    const { runtime } = runtimeOn(
      'connect',
      {},
      { relay: false, queues: ['projects/p/locations/l/queues/q'] },
    );
    await expect(
      runtime.publish('orders', [{ text: 'a', delayMs: 1_000 }], undefined),
    ).rejects.toThrow('no such package');
  });

  test.each([
    ['fifo', 'lease', fifoService],
    ['dedup', 'inbox', dedupService],
  ] as const)(
    'of %s in mode %s fails on its store before it waits for Pub/Sub',
    async (program, DEDUP_MODE, service) => {
      const variables = {
        GOOGLE_CLOUD_PROJECT: 'p',
        CONSUMER: 'c',
        SINK: 'module:./sink.js',
        SUBSCRIPTION: 'orders',
        DEDUP_MODE,
      };
      const getMetadata = vi.fn(() => Promise.reject(new Error('Pub/Sub is down')));
      const runtime = createRuntime(configOf(program, variables), {
        store: () => Promise.reject(new Error('the database is down')),
        broker: { subscription: (name: string) => ({ name, getMetadata }) } as never,
        tasks: {} as never,
        system: patientSystem,
        log: silentLog,
      });
      await expect(service(runtime, { handle: async () => {} })).rejects.toThrow(
        'the database is down',
      );
      expect(getMetadata).not.toHaveBeenCalled();
    },
  );

  test('of a function refuses a dead letter that it can keep nowhere', async () => {
    const { runtime } = runtimeOn('relay', {}, { store: memoryRecordStore(patientSystem.clock) });
    const context = {
      ...runtime,
      log: silentLog,
      system: patientSystem,
      storesDeadLetters: async () => false,
    };
    const letters = deadLettersOf(context as never, { consumer: 'c', mode: 'off' });
    await expect(
      letters.publish(testMessage(), { kind: 'deadLetter', reason: 'refused', detail: 'no' }),
    ).rejects.toThrow('set DEAD_LETTER_TOPIC');
    expect(await letters.refuses()).toBe(true);
  });

  test('copies concurrent dead letters in one call, and cuts only the one that is refused', async () => {
    const { runtime } = runtimeOn('connect', {}, { deadLetterTopic: 'dead' });
    const accepted: unknown[][] = [];
    const publisher: Publisher = {
      async publish(_, messages) {
        const own = messages.map(({ attributes }) => attributes.own);
        if (own.includes('bad')) throw new ToolkitError('REFUSED', 'a bad attribute');
        accepted.push(own);
        return messages.map(() => 'id');
      },
    };
    const context = { ...runtime, publisher, storesDeadLetters: async () => false };
    const letters = deadLettersOf(context as never, { mayBeReadOnly: true });
    const copy = (own: string) =>
      letters.publish(testMessage({ attributes: { own } }), {
        kind: 'deadLetter',
        reason: 'refused',
        detail: '',
      });
    await Promise.all(['a', 'b', 'c'].map(copy));
    expect(accepted.splice(0)).toEqual([['a', 'b', 'c']]);
    await Promise.all(['a', 'bad', 'c'].map(copy));
    expect(accepted.flat().toSorted()).toEqual(['a', 'c', undefined]);
  });

  test('stores a message that a command skips, though it knows no dead-letter topic', async () => {
    const { runtime, publisher } = runtimeOn('connect', {}, { relay: false });
    const message = testMessage({ subscription: 'projects/p/subscriptions/billing' });
    const commands = await streamCommandsOf(
      runtime,
      runtime.delays,
      runtime.subscriptions,
    ).commands('c');
    await (await runtime.store()).cursors.park(
      parkedFor({ consumer: 'c', stream: 's', epoch: 1, seq: 1 }, message, 'blocked', 0, 0),
    );
    await commands.reset('s', { to: 0 });
    expect(await commands.skip('s', 1)).toMatchObject({ kind: 'done' });
    expect([
      await (await runtime.store()).deadLetters.count({ state: 'dead' }),
      publisher.published,
    ]).toEqual([1, []]);
  });

  test.each([
    [true, 1],
    [false, 0],
  ])('with create: %s migrates its store %i times', async (create, expected) => {
    let migrations = 0;
    const { runtime } = runtimeOn(
      'connect',
      { migrate: async () => void ++migrations },
      { create },
    );
    await Promise.all([runtime.store(), runtime.records()]);
    expect(migrations).toBe(expected);
  });

  test('with timers deletes expired rows, batch after batch', async () => {
    let batchesLeft = 3;
    const { runtime } = runtimeOn('connect', { expire: async () => --batchesLeft > 0 });
    await runtime.startBackground();
    await until('the last batch', () => batchesLeft === 0);
    await runtime.close();
    expect(batchesLeft).toBe(0);
  });

  test('without timers deletes up to 100 batches with each pass of the relay', async () => {
    let batches = 0;
    const { runtime } = runtimeOn('relay', { expire: async () => ++batches !== 3 });
    await runtime.startBackground();
    await (await runtime.relayOnce())();
    expect(batches).toBe(3);
    await (await runtime.relayOnce())();
    expect(batches).toBe(103);
  });
});
