import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { delayService } from '../../../functions/delay.ts';
import { configOf, type Overrides } from '../../../src/runtime/config/config.ts';
import type { Program } from '../../../src/runtime/config/settings.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { createOwnWrites } from '../../../src/runtime/context/own-writes.ts';
import { createRuntime } from '../../../src/runtime/runtime.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { ReleaseTarget } from '../../../src/shared/delay/tasks.ts';
import type { Entry } from '../../../src/shared/outbox/decide.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { databaseOptions, numberings } from '../../support/databases/database-under-test.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { gate } from '../../support/time/manual-system.ts';
import { patientSystem } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();

const denied = () =>
  new ToolkitError(
    'SERVICE_UNAVAILABLE',
    'denied',
    Object.assign(new Error('7 PERMISSION_DENIED'), { code: 7 }),
  );
const down = () => new ToolkitError('SERVICE_UNAVAILABLE', 'down');
const later = { delayMs: 3_600_000, text: 'later' };
const due = { deliverAt: new Date('2020-01-01'), text: 'due' };

/**
 * Creates a database, and factories for processes that use it. The processes run no background
 * timers.
 */
function setUp() {
  const { projectId, client } = databases.open();
  const project = { projectId, firestore: client() };
  const db = userData(project);
  const queue = `projects/${projectId}/locations/here/queues/shop`;
  const start = (program: Program, overrides: Overrides = {}, variables = {}) => {
    const publisher = recordingPublisher();
    const cloudTasks = { created: [] as ReleaseTarget[], refusal: undefined as Error | undefined };
    const names = new Set<string>();
    const schedulerFor = (release: ReleaseTarget) => ({
      remove: vi.fn(),
      exists: vi.fn(),
      stateOf: vi.fn(),
      async schedule({ id }: { id: string }) {
        if (cloudTasks.refusal) throw cloudTasks.refusal;
        if (names.size < names.add(id).size) cloudTasks.created.push(release);
      },
    });
    const log = { ...silentLog, warn: vi.fn(), error: vi.fn() };
    const { database } = databaseOptions(projectId);
    const opened = database?.openStore({ system: patientSystem, log });
    onTestFinished(() => opened?.close());
    const config = configOf(
      program,
      { GOOGLE_CLOUD_PROJECT: projectId, ...variables },
      { relay: false, database, ...overrides },
    );
    const runtime = createRuntime(config, {
      store: async () =>
        opened?.migrate?.().then(() => opened) ??
        firestoreStore(project.firestore, patientSystem.clock),
      broker: { publisher, getTopic: async () => ({}), mayPublish: async () => true } as never,
      tasks: { schedulerFor, getQueue: async () => ({}), load: async () => {} } as never,
      system: patientSystem,
      log,
    });
    onTestFinished(runtime.close);
    return {
      runtime,
      publisher,
      cloudTasks,
      log,
      keys: () => publisher.published.map(({ message }) => message.attributes['ptk-key']).sort(),
      commit: (topic: string, ...messages: Outgoing[]) =>
        db.transaction((transaction) => runtime.publish(topic, messages, transaction)),
    };
  };
  const fieldsIn = (name: 'outbox' | 'relays' | 'delays') => storedIn(project, name).records();
  const shop = (overrides?: Overrides) =>
    start('connect', { queues: [queue], release: { service: 'shop' }, ...overrides });
  return { db, queue, start, shop, fieldsIn };
}

/**
 * Turns on publishing from the outbox for a running process, without starting the background
 * timers, which would publish the messages before `close` does.
 */
const relaying = <R extends { readonly config: object }>(runtime: R): R =>
  Object.assign(runtime.config, { relays: true }) && runtime;

describe('flush', () => {
  test('at a close with relay: false creates tasks, and leaves the outbox to others', async () => {
    const { runtime, commit, keys, cloudTasks } = setUp().shop();
    cloudTasks.refusal = down();
    await runtime.publish('orders', [{ key: 'b', ...later }], undefined);
    await commit('orders', { key: 'a', text: 'a' });
    cloudTasks.refusal = undefined;
    await runtime.close();
    expect([keys(), cloudTasks.created]).toEqual([[], [{ service: 'shop' }]]);
  });

  test.each(['flush', 'close'] as const)(
    '%s finishes what this process committed, and nothing of another process',
    async (call) => {
      const { shop } = setUp();
      const [own, other] = [shop(), shop()];
      await other.commit(
        'orders',
        { key: 'x', text: 'x' },
        { key: 'y', text: 'y', stream: 't' },
        { key: 'z', ...later },
      );
      await own.commit(
        'orders',
        { key: 'a', text: 'a' },
        { key: 'b', text: 'b', stream: 's' },
        { key: 'c', ...later },
      );
      await (call === 'close' ? relaying(own.runtime).close() : own.runtime.flush());
      expect([own.keys(), own.cloudTasks.created]).toEqual([['a', 'b'], [{ service: 'shop' }]]);
    },
  );

  test('finishes a transaction that was still open during an earlier flush', async () => {
    const { db, shop } = setUp();
    const { runtime, keys } = shop();
    const [written, commit] = [gate(), gate()];
    const committed = db.transaction(async (transaction) => {
      await runtime.publish('orders', [{ key: 'a', text: 'a' }], transaction);
      written.open();
      await commit.opened;
    });
    await written.opened;
    await runtime.flush();
    commit.open();
    await committed;
    await runtime.flush();
    expect(keys()).toEqual(['a']);
  });

  test.each(numberings)(
    'publishes what a failed publish left to the relay, with numbering %s',
    async (numbering) => {
      const { runtime, publisher, keys } = setUp().shop({ numbering });
      publisher.refusal = down;
      await runtime.publish('orders', [{ key: 'a', text: 'a', stream: 's' }], undefined);
      await expect(runtime.flush()).rejects.toMatchObject({
        code: 'SERVICE_UNAVAILABLE',
        message: expect.stringContaining('down'),
      });
      publisher.refusal = () => undefined;
      await runtime.flush();
      expect(keys()).toEqual(['a']);
    },
  );

  test('rejects if a task cannot be created; close warns instead', async () => {
    const { runtime, commit, cloudTasks, log } = setUp().shop();
    cloudTasks.refusal = down();
    await commit('orders', { key: 'a', ...later });
    await expect(runtime.flush()).rejects.toThrow('down');
    await relaying(runtime).close();
    expect(log.warn).toHaveBeenCalledWith(
      { reason: expect.stringContaining('down') },
      expect.stringContaining('unfinished messages'),
    );
    await expect(runtime.flush()).rejects.toThrow('this connection is closed');
  });

  test('tracks writes by topic once the process has written to more than 10,000 streams', async () => {
    const own = createOwnWrites(patientSystem.clock);
    const { streams } = own.recording({ streams: { async appendWithin() {} } } as never);
    const entry = { topic: 'orders', epoch: 1, seq: 1 } as Entry;
    const write = (stream: number) =>
      streams.appendWithin(undefined, `s${stream}`, { entries: [entry] } as never);
    await write(0);
    expect([own.entries.lastOf('s0'), own.entries.mayBeForgotten(entry)]).toEqual([
      { epoch: 1, seq: 1 },
      false,
    ]);
    for (let stream = 1; stream <= 10_000; stream++) await write(stream);
    expect([own.entries.lastOf('s0'), own.entries.mayBeForgotten(entry)]).toEqual([
      undefined,
      true,
    ]);
    expect(own.entries.mayBeForgotten({ ...entry, topic: 'mails' })).toBe(false);
  });
});

describe('a delayed message whose task never comes', () => {
  test('is released once due by a pass of the relay, which needs no queue', async () => {
    const { shop, start } = setUp();
    await shop().commit('orders', { key: 'a', ...due }, { key: 'b', ...later });
    const { runtime, cloudTasks, keys } = start('relay');
    expect(await (await runtime.relayOnce())()).toMatchObject({ published: 1, failed: 0 });
    expect([keys(), cloudTasks.created]).toEqual([['a'], []]);
  });

  test('is released by a running relay', async () => {
    const { shop, start } = setUp();
    await shop().commit('orders', { key: 'a', ...due });
    const { runtime, keys } = start('relay');
    const running = await runtime.runBackground();
    onTestFinished(async () => void (await running.stop()));
    await expect.poll(keys).toEqual(['a']);
  });

  test('is released by the schedule of the delay function', async () => {
    const { shop, start, queue } = setUp();
    await shop().commit('orders', { key: 'a', ...due });
    const { runtime, keys } = start('delay', {}, { TASK_QUEUES: queue, FINAL_TOPIC: 'final' });
    const { commands } = await delayService(runtime);
    expect([await commands?.['/relay']?.(), keys()]).toEqual([{ published: 1, failed: 0 }, ['a']]);
  });
});

describe('a process of another service', () => {
  test('without access to a topic tries one delayed message, warns once, and leaves all to others', async () => {
    const { shop, start, fieldsIn } = setUp();
    await shop().commit('orders', { key: 'a', ...due }, { key: 'b', ...due });
    const { runtime, publisher, log } = start('relay');
    publisher.refusal = vi.fn(denied);
    await runtime.releaseDue();
    const afterFirst = await fieldsIn('delays');
    await runtime.releaseDue();
    expect(await fieldsIn('delays')).toEqual(afterFirst);
    expect(publisher.refusal).toHaveBeenCalledOnce();
    expect(log.warn).toHaveBeenCalledOnce();
    const allowed = start('relay');
    await expect.poll(() => allowed.runtime.releaseDue().then(allowed.keys)).toEqual(['a', 'b']);
  });

  test('without access to a topic skips that topic’s entries, warns once, and relays the rest', async () => {
    const { shop, start, fieldsIn } = setUp();
    const owner = shop();
    await owner.commit('orders', { key: 'a', text: 'a' }, { key: 'b', text: 'b', stream: 's' });
    const before = await fieldsIn('outbox');
    const { runtime, publisher, log, keys } = start('relay');
    let tries = 0;
    publisher.refusal = (topic) => (topic.endsWith('/orders') && ++tries ? denied() : undefined);
    const relay = await runtime.relayOnce();
    await relay();
    const [leases, firstTries] = [await fieldsIn('relays'), tries];
    expect(await fieldsIn('outbox')).toEqual(before);
    expect(leases.filter(({ runId, restMs }) => runId || restMs)).toEqual([]);

    // Puts more than a page of entries that the relay may not publish before the one entry that it
    // may.
    await owner.commit(
      'orders',
      ...Array.from({ length: 100 }, (_, index) => ({ key: `k${index}`, text: 'k' })),
    );
    await owner.commit('mails', { key: 'm', text: 'm' });
    await relay();
    expect([keys(), tries, await fieldsIn('relays')]).toEqual([['m'], firstTries, leases]);
    expect([log.warn.mock.calls.length, log.error.mock.calls]).toEqual([1, []]);
  });
});
