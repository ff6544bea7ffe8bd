import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/connect/connect.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { databaseOptions, onFirestore } from '../../support/databases/database-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const dayMs = 86_400_000;

describe('settled, in real time', () => {
  const { emulator, connected, connectedAnew, backlog } = connections();

  /** Connects through the emulator's environment variables only, as another process would. */
  const byVariables = async (variables = emulator().env) => {
    const projectId = newProjectId();
    const ptk = await openToolkit(
      { projectId, log: silentLog, ...databaseOptions(projectId) },
      variables,
    );
    onTestFinished(() => ptk.close());
    return ptk;
  };

  test.each([
    ['an emulator object', () => connectedAnew()],
    ['an emulator known by its variables', () => byVariables()],
  ])(
    'with %s it waits for publishes, commits, due delays, and what handlers publish in turn',
    async (_, open) => {
      const ptk = await open();
      const { got, handle } = recorder();
      await ptk.subscribe('mails', handle);
      await ptk.subscribe(
        'invoices',
        (message, { send }) => send({ topic: 'mails', text: `mail ${message.text()}` }),
        { transaction: true },
      );
      await ptk.subscribe(
        'orders',
        async (message) =>
          void ptk.publish('invoices', { key: message.text(), text: message.text() }),
      );

      void ptk.publish('orders', { text: 'a' });
      await ptk.settled();
      expect(got).toEqual(['mail a']);

      await userData(ptk).transaction((transaction) =>
        ptk.publish('orders', { key: 'b', text: 'b' }, { transaction }),
      );
      await ptk.settled();
      expect(got).toEqual(['mail a', 'mail b']);

      await ptk.publish('orders', { id: 'c', text: 'c', delayMs: dayMs });
      await ptk.settled();
      expect(got).toHaveLength(2);
      await ptk.delays.reschedule('c', { delayMs: 0 });
      await ptk.settled();
      expect(got).toEqual(['mail a', 'mail b', 'mail c']);
    },
  );

  test('with emulator: true it shows that a duplicate did not run', async () => {
    const ptk = await connect({
      emulator: true,
      log: silentLog,
      ...databaseOptions(newProjectId()),
    });
    onTestFinished(() => ptk.close());
    const { got, handle } = recorder();
    await ptk.subscribe('orders', handle);
    for (const text of ['a', 'a']) await ptk.publish('orders', { key: text, text });
    await ptk.settled();
    expect(got).toEqual(['a']);
  });

  test('it waits for another connection of the process, and for entries that a closed one left', async () => {
    const publisher = await connectedAnew({ relay: false });
    await createSubscription(publisher, 'orders');
    await userData(publisher).transaction((transaction) =>
      publisher.publish('orders', { key: 'a', stream: 's', text: 'a' }, { transaction }),
    );
    await publisher.close();
    const [worker, other] = [await connected(), await connected({ relay: false })];
    const { got, handle } = recorder();
    await worker.subscribe('orders', handle);
    await other.settled();
    expect(got).toEqual(['a']);
  });

  test('ignores unpulled subscriptions, dropped acks and blocked streams, but waits after a skip', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'archive', 'orders');
    const { got, handle } = recorder();
    const failFirst = (message: { text(): string }) =>
      message.text() === 'a' ? Promise.reject(new Error('503')) : handle(message);
    await ptk.subscribe('orders', failFirst, { retry: { attempts: 1 } });
    emulator().faults.add({ kind: 'drop-ack', times: 1 });
    for (const text of ['a', 'b']) await ptk.publish('orders', { key: text, stream: 's', text });
    await ptk.settled();
    expect([got, backlog('archive'), (await ptk.streams.blocked()).length]).toEqual([[], 2, 1]);
    await ptk.streams.skip('orders', 's', 1);
    await ptk.settled();
    expect(got).toEqual(['b']);
  });

  test('it does not wait out the hold of a message whose stream waits', async () => {
    const ptk = await connectedAnew();
    await ptk.subscribe('crm', () => retry({ delayMs: dayMs }), { fifo: { holdMs: 30_000 } });
    for (const text of ['a', 'b']) await ptk.publish('crm', { key: text, stream: 's', text });
    await ptk.settled({ timeoutMs: 10_000 });
    expect(backlog('crm')).toBe(0);
  });

  test('it hands over a batch that is not full', async () => {
    const ptk = await connectedAnew();
    const texts: string[] = [];
    await ptk.subscribe(
      'rows',
      (messages) => void texts.push(...messages.map((one) => one.text())),
      {
        batch: { size: 500, waitMs: 30_000 },
      },
    );
    await ptk.publish('rows', [{ text: 'a' }, { text: 'b' }]);
    await ptk.settled({ timeoutMs: 25_000 });
    expect(texts.sort()).toEqual(['a', 'b']);
  });

  test('it does not wait for a paused subscription, and does after the resume', async () => {
    const ptk = await connectedAnew();
    const { got, handle } = recorder();
    const orders = await ptk.subscribe('orders', handle);
    await ptk.publish('orders', { text: 'a' });
    await ptk.settled();
    orders.pause();
    await ptk.publish('orders', { text: 'b' });
    await ptk.settled();
    expect(got).toEqual(['a']);
    orders.resume();
    await ptk.settled();
    expect(got).toEqual(['a', 'b']);
  });

  test('it waits for the retry of a dead letter', async () => {
    const ptk = await connectedAnew();
    let runs = 0;
    await ptk.subscribe('orders', async () =>
      ++runs === 1 ? deadLetter('refused', 'not yet') : undefined,
    );
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await ptk.settled();
    expect(await (await connected()).deadLetters.retry({})).toBe(1);
    await ptk.settled();
    expect([runs, await ptk.deadLetters.count()]).toEqual([2, 0]);
  });

  test('after its timeout it names what is busy', async () => {
    const ptk = await connectedAnew();
    const [began, release] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    await ptk.subscribe('orders', () => {
      began.resolve();
      return release.promise;
    });
    await ptk.publish('orders', { text: 'a' });
    await began.promise;
    await expect(ptk.settled({ timeoutMs: 20 })).rejects.toThrow(
      /settled has waited 20 ms.*a handler of .*orders/,
    );
    release.resolve();
    await expect(ptk.settled({ timeoutMs: 0 })).rejects.toThrow(
      'timeoutMs is 0; it must be a whole number from 1 to 3600000',
    );
    await ptk.close();
    await expect(ptk.settled()).rejects.toThrow('this connection is closed');
  });

  test('it refuses an emulator that cannot tell what is due', async () => {
    const server = createServer((_, response) => response.writeHead(404).end('Not Found'));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void server.close());
    const ptk = await byVariables({
      ...emulator().env,
      PUBSUB_EMULATOR_HOST: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    });
    await expect(ptk.settled()).rejects.toMatchObject({
      code: 'INVALID_SETTINGS',
      message: expect.stringContaining('responded with 404'),
    });
  });
});

describe('an advance of manual time', () => {
  const { emulator, connectedAnew } = connections({ time: manualTime() });

  test('runs a daily job seven times in a week, each at its own instant, with what its handler delays in turn', async () => {
    const [ptk, { time }] = [await connectedAnew(), emulator()];
    const startMs = time.nowMs();
    const hours: number[] = [];
    const note = () => void hours.push((time.nowMs() - startMs) / 3_600_000);
    await ptk.subscribe('reminders', note);
    await ptk.subscribe('digests', async () => {
      await userData(ptk).get('digests/last');
      note();
      if (hours.length === 1)
        await ptk.publish('reminders', { text: 'read it', delayMs: 3_600_000 });
    });
    await ptk.delays.schedule('digests', { id: 'digest', json: {} }, { everyMs: dayMs });
    await time.advance(7 * dayMs);
    expect(hours).toEqual([24, 25, 48, 72, 96, 120, 144, 168]);
  });

  test.each([undefined, 's'])(
    'runs each retry at its instant, and settled runs none early (stream: %s)',
    async (stream) => {
      const [ptk, { time }] = [await connectedAnew(), emulator()];
      const startMs = time.nowMs();
      const days: number[] = [];
      await ptk.subscribe('crm', () =>
        days.push((time.nowMs() - startMs) / dayMs) < 3 ? retry({ delayMs: dayMs }) : undefined,
      );
      await ptk.publish('crm', { key: 'a', text: 'a', ...(stream && { stream }) });
      await ptk.settled();
      expect(days).toEqual([0]);
      await time.advance(5 * dayMs);
      expect(days).toEqual([0, 1, 2]);
    },
  );

  test.each([false, true])(
    'runs the messages behind a retry at its instant, without a warning (transaction: %s)',
    async (transaction) => {
      const warnings: string[] = [];
      const ptk = await connectedAnew({
        log: { ...silentLog, warn: (_, text) => void warnings.push(text) },
      });
      const { time } = emulator();
      const startMs = time.nowMs();
      const runs: string[] = [];
      const waited = new Set<string>();
      const waitOnce = ({ key }: { key: string }) => {
        runs.push(`${key} ${(time.nowMs() - startMs) / 60_000}`);
        if (waited.has(key)) return undefined;
        waited.add(key);
        return retry({ delayMs: 600_000 });
      };
      await (transaction
        ? ptk.subscribe('crm', waitOnce, { transaction })
        : ptk.subscribe('crm', waitOnce));
      for (const text of ['a', 'b']) await ptk.publish('crm', { key: text, stream: 's', text });
      await time.advance(3_600_000);
      expect({ runs, warnings }).toEqual({ runs: ['a 0', 'a 10', 'b 10', 'b 20'], warnings: [] });
    },
  );

  // Firestore only: the emulator sees writes to Firestore, but not writes to Postgres.
  if (onFirestore)
    test('reads nothing while the store is unchanged and nothing waits there', async () => {
      const [ptk, { time, firestore }] = [await connectedAnew(), emulator()];
      await ptk.subscribe('orders', () => {});
      await ptk.settled();
      await time.advance(1);
      const before = firestore.documentReads();
      for (let step = 0; step < 100; step++) await time.advance(1_000);
      // Allows some reads, because the toolkit's own Firestore listeners may still be starting.
      expect(firestore.documentReads() - before).toBeLessThan(50);
    });

  test('passes a handler that the test holds, and still waits for others', async () => {
    const [ptk, { time }] = [await connectedAnew(), emulator()];
    const [began, release] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const { got, handle } = recorder();
    await ptk.subscribe('mails', handle);
    await ptk.subscribe('orders', () => {
      began.resolve();
      return release.promise;
    });
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await ptk.publish('mails', { text: 'b', delayMs: 300_000 });
    await began.promise;
    await time.advance(300_000);
    expect(got).toEqual(['b']);
    release.resolve();
  });

  test('may be called by a handler that it has made due', async () => {
    const [ptk, { time }] = [await connectedAnew(), emulator()];
    const { got, handle } = recorder();
    await ptk.subscribe('orders', (message) => time.advance(1_000).then(() => handle(message)));
    await ptk.publish('orders', { text: 'a', delayMs: 60_000 });
    await time.advance(60_000);
    expect(got).toEqual(['a']);
  });

  test('goes on, with a warning, past a handler that it has made due and that hangs', async () => {
    const warnings: string[] = [];
    const ptk = await connectedAnew({
      log: { ...silentLog, warn: (_, text) => void warnings.push(text) },
    });
    const release = Promise.withResolvers<void>();
    await ptk.subscribe('orders', () => release.promise);
    await ptk.publish('orders', { text: 'a', delayMs: 60_000 });
    await emulator().time.advance(120_000);
    release.resolve();
    expect(warnings).toContain('time.advance continues after 2000 ms without progress');
  });
});
