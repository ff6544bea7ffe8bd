import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../src/connect/connect.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import type { Environment } from '../../../src/shared/core/options.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseOptions,
  onFirestore,
  onPostgres,
} from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import {
  connections,
  createSubscription,
  queueOf,
  recorder,
} from '../../support/setups/connected.ts';

const time = manualTime(Date.UTC(2031, 0, 1));
const { emulator, backlog, tasks, connected, connectedAnew, waitingKeys, withQueue } = connections({
  time,
});

const releases = [
  { by: 'a task', ...withQueue },
  // Postgres only: with Firestore, a toolkit instance on an emulator always has a Cloud Tasks
  // queue, and so never uses a timer.
  ...(onPostgres ? [{ by: 'a timer', connected, connectedAnew }] : []),
];

describe.each(releases)('a delayed message that $by releases', ({ connected, connectedAnew }) => {
  test('arrives at its due time by the emulator’s clock, and not before', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('calls', handle);
    const dueAt = new Date(time.nowMs() + 3_600_000);
    expect(await ptk.publish('calls', { key: 'a', text: 'by date', deliverAt: dueAt })).toEqual({
      key: 'a',
      id: 'calls/a',
      dueAt,
    });
    expect(
      await ptk.publish('calls', { key: 'b', text: 'by text', deliverAt: dueAt.toISOString() }),
    ).toEqual({ key: 'b', id: 'calls/b', dueAt });
    expect(await ptk.publish('calls', { key: 'c', text: 'by wait', delayMs: 3_600_000 })).toEqual({
      key: 'c',
      id: 'calls/c',
      dueAt,
    });
    await time.advance(3_599_999);
    expect(got).toEqual([]);
    await time.advance(1);
    await until(3);
    expect(got.sort()).toEqual(['by date', 'by text', 'by wait']);
    await expect.poll(() => backlog('calls')).toBe(0);
  });

  test('can be replaced, rescheduled, read, listed and cancelled by id', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('calls', handle);
    const startMs = time.nowMs();
    await ptk.publish('calls', { key: 'a', id: 'call', text: 'first', delayMs: 60_000 });
    await ptk.publish('calls', { key: 'b', id: 'call', text: 'second', delayMs: 60_000 });
    expect(await ptk.delays.reschedule('call', { delayMs: 120_000 })).toBe('rescheduled');
    expect(await ptk.delays.get('call')).toMatchObject({
      id: 'call',
      state: 'pending',
      key: 'b',
      dueAt: new Date(startMs + 120_000),
    });
    await ptk.publish('calls', { key: 'c', id: 'gone', text: 'never', delayMs: 60_000 });
    const listed: string[] = [];
    for await (const { id } of ptk.delays.list()) listed.push(id);
    expect(listed).toEqual(['gone', 'call']);
    expect(await ptk.delays.cancel('gone')).toBe('cancelled');
    expect(await ptk.delays.reschedule('gone', { delayMs: 1 })).toBe('cancelled');
    expect(await ptk.delays.reschedule('unknown', new Date(startMs + 1))).toBe('unknown');
    await time.advance(60_000);
    expect(got).toEqual([]);
    await time.advance(60_000);
    await until(1);
    expect(got).toEqual(['second']);
    expect(await ptk.delays.cancel('call')).toBe('tooLate');
  });

  test('recurs on a cron schedule until cancelled', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('reports', handle);
    const { dueAt } = await ptk.delays.schedule(
      'reports',
      { id: 'hourly', key: 'report', text: 'report' },
      { cron: '0 * * * *', timeZone: 'Europe/Berlin' },
    );
    await time.advance(dueAt.getTime() - time.nowMs());
    await until(1);
    await time.advance(3_600_000);
    await until(2);
    expect(await ptk.delays.cancel('hourly')).toBe('cancelled');
    await time.advance(7_200_000);
    expect(got).toEqual(['report', 'report']);
    await expect(
      ptk.delays.schedule('reports', { id: 'a', text: 'a', stream: 's' }, { everyMs: 60_000 }),
    ).rejects.toThrow('a recurring message would repeat its sequence number');
  });

  test('that is scheduled twice with the same id is a single schedule', async () => {
    const ptk = await connectedAnew();
    const schedule = () =>
      ptk.delays.schedule(
        'reports',
        { id: 'reports/daily', text: 'report' },
        { everyMs: 86_400_000 },
      );
    expect([(await schedule()).id, (await schedule()).id]).toEqual([
      'reports/daily',
      'reports/daily',
    ]);
    await ptk.delays.cancel('reports/daily');
    expect(tasks()).toEqual([]);
  });

  test('is released by a subscriber once its publisher has closed', async () => {
    const { got, handle, until } = recorder();
    await (await connectedAnew()).subscribe('calls', handle);
    const job = await connected();
    await job.publish('calls', { key: 'a', text: 'a', delayMs: 1_000 });
    await job.close();
    await time.advance(1_000);
    await until(1);
    expect(got).toEqual(['a']);
  });

  test('is released by a subscriber that starts after its publisher has closed', async () => {
    const before = await connectedAnew();
    await createSubscription(before, 'calls');
    await before.publish('calls', { key: 'a', text: 'a', delayMs: 1_000 });
    await before.close();
    const { got, handle, until } = recorder();
    await (await connected()).subscribe('calls', handle);
    await time.advance(1_000);
    await until(1);
    expect(got).toEqual(['a']);
  });

  test('is released by a connection of its own project', async () => {
    const { got, handle, until } = recorder();
    for (const text of ['shop', 'mail']) {
      const ptk = await connectedAnew();
      await ptk.subscribe('calls', handle);
      await ptk.publish('calls', { key: 'a', text, delayMs: 1_000 });
    }
    await time.advance(1_000);
    await until(2);
    expect(got.sort()).toEqual(['mail', 'shop']);
  });

  test('is rescheduled to the Date as it was at the call', async () => {
    const ptk = await connectedAnew();
    await ptk.publish('calls', { id: 'call', text: 'a', deliverAt: '2098-01-01T00:00:00Z' });
    const when = new Date('2099-01-01T00:00:00Z');
    const rescheduling = ptk.delays.reschedule('call', when);
    when.setUTCFullYear(2100);
    await rescheduling;
    expect(await ptk.delays.get('call')).toMatchObject({ dueAt: new Date('2099-01-01T00:00:00Z') });
    await ptk.delays.cancel('call');
  });

  test('that recurs is copied at the call', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('reports', handle);
    const data = Buffer.from('1');
    const scheduling = ptk.delays.schedule('reports', { id: 'copied', data }, { everyMs: 60_000 });
    data.write('2');
    await time.advance((await scheduling).dueAt.getTime() - time.nowMs());
    await until(1);
    await ptk.delays.cancel('copied');
    expect(got).toEqual(['1']);
  });

  test('that can never be published becomes a dead letter', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'dead-letters');
    await ptk.publish('calls', { key: 'a', text: 'a', delayMs: 1_000 });
    await storedIn(ptk, 'delays').clear();
    await time.advance(1_000);
    await expect.poll(tasks).toEqual([]);
    expect(waitingKeys('dead-letters')).toHaveLength(1);
  });
});

describe('a delayed message with a task', () => {
  const { connected, connectedAnew } = withQueue;

  test('is released by a successor that only connects', async () => {
    const job = await connectedAnew();
    await createSubscription(job, 'calls');
    await job.publish('calls', { key: 'a', text: 'a', delayMs: 1_000 });
    await job.close();
    const served = vi.spyOn(emulator().tasks, 'serveAppEngine');
    onTestFinished(() => served.mockRestore());
    await connected();
    await expect.poll(() => served).toHaveBeenCalled();
    await time.advance(1_000);
    await expect.poll(() => waitingKeys('calls')).toEqual(['a']);
  });

  test.each<Environment>(
    onPostgres
      ? [{ schema: 'other' }]
      : [{ COLLECTION_PREFIX: 'other-' }, { FIRESTORE_DATABASE: 'other' }],
  )(
    'is released by a subscriber with the same ledger, not just the latest subscriber: %j',
    async (ofOther) => {
      const { projectId } = await connectedAnew();
      const { got, handle, until } = recorder();
      const options = {
        projectId,
        emulator: emulator(),
        log: silentLog,
        queues: [queueOf(projectId)],
      };
      const open = ({ schema = '', ...environment }: Environment) =>
        openToolkit({ ...options, ...databaseOptions(projectId + schema) }, environment);
      const services = [
        ['shop', {}],
        ['other', ofOther],
      ] as const;
      for (const [name, environment] of services) {
        const subscriber = await open(environment);
        onTestFinished(() => subscriber.close());
        await subscriber.subscribe(name, handle);
      }
      for (const [name, environment] of services) {
        const job = await open(environment);
        await job.publish(name, { key: name, text: name, delayMs: 1_000 });
        await job.close();
      }
      await time.advance(1_000);
      await until(2);
      expect(got.sort()).toEqual(['other', 'shop']);
    },
  );

  test('that can never be published is stored as a dead letter, also with a custom key store', async () => {
    const creating = await connectedAnew();
    await creating.subscribe('calls', recorder().handle);
    await creating.publish('calls', { key: 'a', text: 'a', delayMs: 1_000 });
    await storedIn(creating, 'delays').clear();
    await creating.close();
    const strict = await connected({ create: false, store: memoryRecordStore(time) });
    await strict.subscribe('calls', recorder().handle);
    await time.advance(1_000);
    await expect.poll(() => strict.deadLetters.count()).toBe(1);
  });

  test('is released by ptk.release on the app’s own server, which rejects other callers', async () => {
    const ptk = await connectedAnew();
    const { handle, until } = recorder();
    await ptk.subscribe('calls', handle);
    await ptk.publish('calls', { key: 'a', text: 'express', delayMs: 1_000 });
    const [task] = tasks();
    const app = express().use(express.json());
    app.post('/tasks/release', ptk.release);
    const servers = [app.listen(0, '127.0.0.1'), createServer(ptk.release).listen(0, '127.0.0.1')];
    await Promise.all(servers.map((server) => once(server, 'listening')));
    const call = async (
      server: (typeof servers)[number] | undefined,
      headers: Record<string, string>,
      method = 'POST',
    ) => {
      const address = server?.address();
      const port = typeof address === 'object' ? address?.port : 0;
      const body = method === 'POST' ? { body: task?.body.toString() ?? '' } : {};
      return (
        await fetch(`http://127.0.0.1:${port}/tasks/release`, {
          method,
          headers: { 'content-type': 'application/json', ...headers },
          ...body,
        })
      ).status;
    };
    const ours = {
      'x-appengine-queuename': 'ptk',
      'x-appengine-taskname': task?.name.replace(/.*\//, '') ?? '',
    };
    expect(await call(servers[0], {})).toBe(403);
    expect(await call(servers[1], { 'x-appengine-queuename': 'other' })).toBe(403);
    expect(await call(servers[1], {}, 'GET')).toBe(405);
    expect(await call(servers[0], ours)).toBe(200);
    expect(await call(servers[1], ours)).toBe(200);
    await until(1);
    for (const server of servers) {
      server.closeAllConnections();
      server.close();
    }
  });
});

describe('emulators set in the environment variables of Google’s clients', () => {
  test('are used, and deliver delayed messages through Cloud Tasks', async () => {
    // Firestore's client reads its variable from process.env itself.
    for (const [name, value] of Object.entries(emulator().env)) vi.stubEnv(name, value);
    onTestFinished(() => void vi.unstubAllEnvs());
    const projectId = newProjectId();
    const ptk = await connect({
      projectId,
      log: silentLog,
      ...(onPostgres && { queues: [queueOf(projectId)] }),
      ...databaseOptions(projectId),
    });
    const { handle, until } = recorder();
    await ptk.subscribe('calls', handle);
    // Postgres follows manual time only if connect is given the emulator.
    await ptk.publish('calls', {
      key: 'a',
      text: 'a',
      deliverAt: new Date(onPostgres ? Date.now() : time.nowMs() + 10),
    });
    await time.advance(5_000);
    await until(1);
    await ptk.close();
  });

  test('do not block subscribe if the Cloud Tasks emulator does not respond', async () => {
    const silent = createServer(() => {}).listen(0, '127.0.0.1');
    const asked = once(silent, 'request');
    // Disables the timeout. Otherwise a `subscribe` that wrongly waited for the response would
    // continue after the timeout, and the test would still pass.
    const timeout = vi.spyOn(AbortSignal, 'timeout').mockReturnValue(new AbortController().signal);
    onTestFinished(() => timeout.mockRestore());
    await once(silent, 'listening');
    const first = await connectedAnew();
    const { projectId } = first;
    const database = onPostgres
      ? { ...databaseOptions(projectId), queues: [queueOf(projectId)] }
      : { firestore: first.firestore };
    const environment = {
      ...emulator().env,
      CLOUD_TASKS_EMULATOR_HOST: `127.0.0.1:${(silent.address() as AddressInfo).port}`,
    };
    const ptk = await openToolkit({ projectId, ...database, log: silentLog }, environment);
    await expect(ptk.subscribe('calls', recorder().handle)).resolves.toHaveProperty('close');
    await asked;
    silent.close();
    silent.closeAllConnections();
    await ptk.close();
  });

  // With Postgres, no emulator setting distinguishes a test database from a real database.
  if (onFirestore)
    test('are rejected if Pub/Sub is emulated and Firestore is not', async () => {
      const environment = { ...emulator().env, FIRESTORE_EMULATOR_HOST: '' };
      await expect(
        openToolkit({ projectId: 'mixed', log: silentLog }, environment),
      ).rejects.toThrow('Pub/Sub is an emulator and Firestore is not');
    });
});
