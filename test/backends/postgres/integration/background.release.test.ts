import pg from 'pg';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../../src/connect/connect.ts';
import { manualTime, startEmulator } from '../../../../src/entry/emulator.ts';
import { createChanges } from '../../../../src/shared/backends/postgres/connection/changes.ts';
import { settingsOf } from '../../../../src/shared/backends/postgres/options.ts';
import type { RetryRecord } from '../../../../src/shared/failures/retries/store.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { databaseOptions } from '../../../support/databases/database-under-test.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { emptyStore } from '../../../support/databases/postgres-stores.ts';
import { connections, recorder } from '../../../support/setups/connected.ts';
import { takeOverSystemTimers } from '../../../support/time/patient-system.ts';

const { emulator, connected, connectedAnew } = connections({ time: manualTime() });

test('an idle process sends at most twice as many statements for 145 subscriptions as for one', async () => {
  const time = takeOverSystemTimers();
  const spies = [
    vi.spyOn(pg.Client.prototype, 'query'),
    vi.spyOn(pg.Pool.prototype, 'connect'),
  ] as const;
  const own = await startEmulator({ time: { ...time, waitFor: undefined } as never });
  const projectId = newProjectId();
  const ptk = await connect({
    projectId,
    emulator: own,
    log: silentLog,
    ...databaseOptions(projectId),
  });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await ptk.close().finally(own.close);
  });
  /** Time stands still while a statement is running. */
  const countIn = async (seconds: number) => {
    const before = spies[0].mock.calls.length;
    for (let second = 0; second < seconds; second++) {
      await time.advance(1_000);
      while (spies.some(({ mock }) => mock.results.length > 0)) {
        await Promise.allSettled(
          spies.flatMap(({ mock }) => mock.results.splice(0).map(({ value }) => value)),
        );
        await time.settled();
      }
    }
    return spies[0].mock.calls.length - before;
  };
  let subscriptions = 0;
  const countWith = async (count: number) => {
    while (subscriptions < count)
      await ptk.subscribe(`sub-${subscriptions++}`, () => {}, { topic: 'orders' });
    await countIn(5);
    // Long enough for every periodic job to run: the sweeps for stuck messages, the deletion of
    // expired rows, and the renewal of the service's registration.
    return countIn(360);
  };
  const [one, many] = [await countWith(1), await countWith(145)];
  expect(one).toBeGreaterThan(360);
  expect(many).toBeLessThanOrEqual(2 * one);
});

test('owners that share a statement each get their own due time', async () => {
  const { retries } = (await emptyStore()).store;
  const ownerIdOf = (subscription: string) => ({ consumer: 'c', subscription });
  const reports: Record<string, unknown> = {};
  for (const name of ['a', 'b', 'none'])
    retries.watch(
      ownerIdOf(name),
      (dueAtMs) => (reports[name] = dueAtMs),
      expect.unreachable as never,
    );
  for (const [dueAtMs, name] of ['other', 'a', 'a', 'b'].entries()) {
    const record = { ...ownerIdOf(name), rev: 1, runId: '', dueAtMs } as RetryRecord;
    await retries.put(`id-${dueAtMs}`, record, 'absent', 'forever');
  }
  await expect.poll(() => reports).toStrictEqual({ a: 1, b: 3, none: undefined });
});

test('a burst of notifications causes one read at its start and one at its end', async () => {
  const [time, listen, read] = [manualTime(), vi.fn(), vi.fn(async () => () => 1)];
  const changes = createChanges({ listen, notify: vi.fn() }, settingsOf({}), time);
  changes.watchKeys('retries', read, { notifyGapMs: 100 })('a', vi.fn(), vi.fn());
  read.mockClear();
  for (let count = 0; count < 20; count++) {
    await time.advance(1);
    listen.mock.lastCall?.[1]('retries');
  }
  await time.advance(500);
  expect(read).toHaveBeenCalledTimes(2);
});

test('an advance directly after connect releases a stored delayed message', async () => {
  const { got, handle } = recorder();
  const publisher = await connectedAnew({ relay: false });
  await publisher.subscribe('orders', handle);
  await publisher.publish('orders', { text: 'later', delayMs: 60_000 });
  await emulator().time.advance(1_000);
  // Delays the new subscriber's first read of the `retries` table until the message is due.
  const { promise: advanced, resolve } = Promise.withResolvers<void>();
  const { query } = pg.Client.prototype;
  const spy = vi.spyOn(pg.Client.prototype, 'query').mockImplementation(function (
    this: pg.Client,
    ...call: unknown[]
  ) {
    const result = Reflect.apply(query, this, call);
    if (!/^SELECT id FROM \S+\.retries/.test(statementIn(call).text)) return result;
    spy.mockRestore();
    return advanced.then(() => result);
  });
  await connected();
  const { time } = emulator();
  time.after(59_000, resolve);
  await time.advance(60_000);
  expect(got).toEqual(['later']);
});
