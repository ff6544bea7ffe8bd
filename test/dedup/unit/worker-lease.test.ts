import { expect, test } from 'vitest';
import { busyCommits, withWorkerLease } from '../../../src/shared/dedup/decide-units.ts';
import { createWorkerLease } from '../../../src/shared/dedup/worker-lease.ts';
import { memoryRecordStore, silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

function fleet() {
  const system = manualSystem();
  const store = memoryRecordStore(system.clock);
  const start = () => {
    const state = { isCutOff: false };
    const put: typeof store.put = (...call) =>
      state.isCutOff ? Promise.reject(new Error('down')) : store.put(...call);
    const lease = createWorkerLease({
      consumer: 'c',
      system,
      log: silentLog,
      leases: { ...store, put },
      executor: { trackWrite() {}, onClose() {} },
    });
    const work = async (seconds: number, perSecond = 2 * busyCommits) => {
      for (let commits = 0; commits < seconds * perSecond; commits++) {
        lease.countCommit();
        await system.time.advance(Math.ceil(1_000 / perSecond));
      }
    };
    return Object.assign(state, lease, { work });
  };
  return {
    start,
    time: system.time,
    publish: () => testMessage({ publishTimeMs: system.clock.nowMs() }),
  };
}

test('only a busy worker uses units', async () => {
  const { start, publish } = fleet();
  const worker = start();
  const covered = [];
  for (const perSecond of [20, 60, 20]) {
    await worker.work(3, perSecond);
    covered.push(worker.covers(publish()));
  }
  expect(covered).toEqual([false, true, false]);
});

test('after a crash, every worker claims the earlier messages first', async () => {
  const { start, publish } = fleet();
  const [crashed, survivor, successor, earlier] = [start(), start(), start(), publish()];
  await crashed.work(1);
  crashed.isCutOff = true;
  for (const worker of [survivor, successor]) {
    await worker.work(65);
    expect([worker.covers(earlier), worker.covers(publish())]).toEqual([false, true]);
  }
});

test.each([
  ['an idle worker is no sign of a crash', false],
  ['a worker with one long run is a sign of a crash', true],
])('the death of %s', async (_, hasRun) => {
  const { start, publish, time } = fleet();
  const [dead, survivor, earlier] = [start(), start(), publish()];
  await dead.work(1);
  if (hasRun) dead.beginRun();
  await time.advance(10_000);
  dead.isCutOff = true;
  await survivor.work(5);
  expect(survivor.covers(earlier)).toBe(!hasRun);
});

test('a worker that cannot renew claims first, and leaves no sign of a crash once it is back', async () => {
  const { start, publish } = fleet();
  const [worker, earlier] = [start(), publish()];
  await worker.work(1);
  worker.isCutOff = true;
  await worker.work(4);
  expect(worker.covers(publish())).toBe(false);
  worker.isCutOff = false;
  await worker.work(2);
  expect(worker.covers(earlier)).toBe(true);
});

test('the record keeps all valid leases, and the ten that expired last', () => {
  const leases = Array.from({ length: 40 }, (_, untilMs) => ({ id: `w${untilMs}`, untilMs }));
  expect(withWorkerLease(leases, { id: 'own', untilMs: undefined }, 19)).toEqual(
    leases.slice(10).reverse(),
  );
});
