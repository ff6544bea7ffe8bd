/** @module-tag git-history */
/**
 * Injects faults into workers under high load. Such workers use units: they record a
 * message's key inside the handler's transaction, instead of in a separate write before it.
 *
 * Real: Postgres and the worker processes, also those of the previous release. Emulated: Pub/Sub.
 */

import { describe, expect, test } from 'vitest';
import { previousRelease } from '../../../../tools/simulate/toolkit/git-history.ts';
import { hangMs, until } from '../../../support/time/until.ts';
import { failsOnce, type Mode, modes } from '../support/backlog/plan.ts';
import { type Order, type Service, startService, type Worker } from '../support/backlog/service.ts';
import { noFaults } from '../support/postgres-ledger.ts';

const patiently = { timeout: hangMs, interval: 200 };

/**
 * Keeps publishing until the worker has sent a new report of the kind `said` for each subscription
 * (one for each of `modes`).
 */
function feedUntilSaid(service: Service, { reports }: Worker, said: 'holding' | 'failing') {
  const before = reports.length;
  const hasSaid = (mode: Mode) =>
    reports.slice(before).some((report) => report.said === said && report.mode === mode);
  return Promise.all(
    modes.map((mode) => service.feedUntil(mode, `a unit is ${said}`, () => hasSaid(mode))),
  );
}

/**
 * Makes the worker keep one handler's transaction open for each subscription, and waits until it
 * does. Each of these transactions holds the uncommitted dedup record of its message.
 */
function holdUnits(service: Service, worker: Worker) {
  worker.tell('hold');
  return feedUntilSaid(service, worker, 'holding');
}

async function expectDrained(service: Service, lost: readonly string[] = []) {
  const left = async () => service.backlog() + (await service.faults()).lost.length;
  // A timeout is ignored here, because the assertions below show what is missing.
  await until('all is booked', async () => (await left()) <= lost.length, hangMs, 200).catch(
    () => {},
  );
  expect(await service.faults()).toEqual({ ...noFaults, lost });
  expect(service.backlog()).toBe(0);
}

const conflictsOf = (orders: readonly Order[]) =>
  orders
    .map(({ key }) => key)
    .sort()
    .map((key) => ({ key, reason: 'conflict' }));

describe('a worker that uses units', { timeout: 600_000 }, () => {
  test('beside the previous release, books each message once and in order through lost connections, a freeze and a kill', async () => {
    const service = await startService((order, n) => {
      const message = n % 97 === 50 ? { ...order, text: failsOnce } : order;
      return n % 13 === 0 ? [message, message] : [message];
    });
    const { rows, start } = service;
    const redeliver = () => Promise.all(modes.map(service.redeliver));
    const [worker, old] = await Promise.all([start('current'), start(previousRelease)]);
    await feedUntilSaid(service, worker, 'failing');

    await holdUnits(service, worker);
    await rows(
      'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1',
      worker.name,
    );
    worker.tell('release');

    await holdUnits(service, worker);
    worker.signal('SIGSTOP');
    const oldWaits = `SELECT FROM pg_stat_activity waiter, pg_stat_activity holder
      WHERE waiter.application_name = $1 AND waiter.query LIKE '%INSERT INTO%.dedup %'
        AND holder.application_name = $2 AND holder.pid = ANY (pg_blocking_pids(waiter.pid))`;
    await redeliver();
    const held = worker.reports.flatMap((report) =>
      report.said === 'holding' && report.mode === 'single'
        ? { key: report.key, text: 'order' }
        : [],
    );
    const offerCopy = async () => {
      // Publishes a duplicate on every poll, because Pub/Sub may deliver any single duplicate to
      // the frozen worker.
      await service.publish('single', held.slice(-1));
      return (await rows(oldWaits, old.name, worker.name)).length > 0;
    };
    await until('the previous release meets a key of the frozen worker', offerCopy, hangMs, 100);
    const liveLeases = `SELECT FROM pubsub_toolkit.relays, json_array_elements(record::json -> 'workers') lease
      WHERE to_timestamp((lease ->> 'untilMs')::float8 / 1000) > now()`;
    await expect.poll(() => rows(liveLeases), patiently).toEqual([]);
    worker.signal('SIGCONT');
    worker.tell('release');

    await holdUnits(service, worker);
    const successor = await start('current');
    await redeliver();
    await worker.kill();
    await Promise.all(modes.map(service.publishWave));
    await redeliver();

    await expectDrained(service);
    await Promise.all([old.kill(), successor.stop()]);
    expect(await service.faults()).toEqual(noFaults);
    expect(await service.deadLetters()).toEqual([]);
    expect(
      await rows("SELECT DISTINCT split_part(key, '/', 1), split_part(worker, ' ', 1) FROM ledger"),
      'both versions have booked in each mode',
    ).toHaveLength(2 * modes.length);
  });

  test('isolates a message that always kills it, and gives up no other', async () => {
    const service = await startService();

    /**
     * Lets one message crash the worker, and restarts the worker until that message is
     * dead-lettered.
     * @returns the key of that message
     */
    async function crashUntilGivenUp(mode: Mode, attempts: number) {
      const plan = { modes: [mode], attempts };
      let worker = await service.start('current', plan);
      const crash = () => worker.reports.find((report) => report.said === 'crashing');
      worker.tell('poison');
      await service.feedUntil(mode, 'a unit crashes', () => crash() !== undefined);
      const poison = crash()?.key;
      const isGivenUp = async () => (await service.deadLetters()).some(({ key }) => key === poison);
      const crashes = [];
      while (crash()) {
        crashes.push(crash());
        expect(crashes.length, 'crashes').toBeLessThan(15);
        await service.publishWave(mode);
        worker = await service.start('current', { ...plan, poison });
        await service.redeliver(mode);
        await until(
          `${poison} crashes or is given up`,
          () => crash() !== undefined || isGivenUp(),
          hangMs,
          100,
        );
      }
      expect(crashes.at(-1)).toMatchObject({ running: 1 });
      return poison;
    }

    // With these numbers of attempts, the test has to wait for a full lease only after the last
    // crash.
    const keys = await Promise.all([crashUntilGivenUp('batch', 2), crashUntilGivenUp('single', 4)]);
    await expectDrained(
      service,
      keys.map((key) => `ledger ${key}`),
    );
    expect(await service.deadLetters()).toEqual(keys.map((key) => ({ key, reason: 'attempts' })));
  });

  test('leaves shortened records, in which the previous release recognises duplicates and conflicts', async () => {
    const service = await startService();
    const worker = await service.start('current');
    await holdUnits(service, worker);
    worker.tell('release');
    await expectDrained(service);
    await worker.stop();
    expect(
      await service.rows(
        "SELECT id FROM pubsub_toolkit.dedup WHERE record::jsonb ->> 'state' = 'done' AND record::jsonb ? 'supersedes'",
      ),
    ).toEqual([]);

    const old = await service.start(previousRelease);
    const changed: Order[] = [];
    for (const mode of modes) {
      const copies = service.orders[mode].filter((_, n) => n % 5 === 0);
      // These messages reuse a key with different content. They have no sequence number, so their
      // dedup record decides what happens, and not the consumer's position in the stream.
      const others = copies.slice(-5).map(({ key }) => ({ key, text: 'another order' }));
      changed.push(...others);
      await service.publish(mode, [...copies, ...others]);
    }
    await expectDrained(service);
    await old.kill();
    expect(await service.deadLetters()).toEqual(conflictsOf(changed));
  });

  test('runs only one of two different messages that arrive together under one key', async () => {
    const twins: Order[] = [];
    const service = await startService((order, n) => {
      if (order.stream || n % 20 !== 15) return [order];
      twins.push(order);
      return [order, { ...order, text: 'another order' }];
    });
    const worker = await service.start('current');
    await holdUnits(service, worker);
    worker.tell('release');
    await service.publishWave('batch');
    await expectDrained(service);
    await expect.poll(service.deadLetters).toEqual(conflictsOf(twins));
  });
});
