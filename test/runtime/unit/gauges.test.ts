import { expect, test } from 'vitest';
import { type FullStats, gaugesOf } from '../../../src/operator/overview/stats.ts';
import { createGauges } from '../../../src/runtime/background/gauges.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { GaugeValue, Meter } from '../../../src/shared/core/ports.ts';
import type { RelayLease } from '../../../src/shared/outbox/decide.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const minute = 60_000;
const stats: FullStats = {
  subscriptions: [],
  outbox: 7,
  delayed: 0,
  outboxAgeMs: 0,
  delayOverdueMs: 0,
  otherDeadLetters: 0,
  lacksIndex: false,
  location: 'db/',
  nowMs: 0,
};

/** Sets up workers that share one database. */
function fleet() {
  const system = manualSystem();
  const relayLeases = memoryRecordStore<RelayLease>(system.clock);
  const state = { reports: 0 };
  const worker = (userMeter: Meter | undefined, isDown = () => false) => {
    const config = { preset: { hasTicks: true }, hasDatabase: true, relays: true };
    const store = async () => ({ relayLeases });
    const gauges = createGauges(
      { config, userMeter, store, system, log: silentLog } as never,
      async () => {
        if (isDown()) throw new ToolkitError('STORE_UNAVAILABLE', 'down');
        state.reports += 1;
        return gaugesOf(stats);
      },
    );
    gauges.source.start?.();
    return gauges;
  };
  const observed = (isDown?: () => boolean) => {
    let collect = async (): Promise<readonly GaugeValue[]> => [];
    const observe: Meter['observe'] = (given) => {
      collect = given;
      return () => {};
    };
    worker({ record() {}, observe }, isDown);
    return async () => (await collect()).find(({ name }) => name === 'ptk.outbox.pending')?.value;
  };
  return { time: system.time, state, worker, observed };
}

test.each([1, 20])('%d workers read the stats once a minute in all', async (count) => {
  const { time, state, worker } = fleet();
  for (let n = 0; n < count; n++) worker({ record() {} });
  await time.advance(30 * minute);
  expect(state.reports).toBe(30);
});

test('without a meter, or a collection, the stats are never read', async () => {
  const { time, state, worker, observed } = fleet();
  await worker(undefined).source.runDue();
  observed();
  await time.advance(30 * minute);
  expect(state.reports).toBe(0);
});

test('a worker that cannot read keeps its values for three minutes, and frees the lease', async () => {
  const { time, observed } = fleet();
  let isDown = false;
  const [first, second] = [observed(() => isDown), observed()];
  expect(await first()).toBe(7);
  isDown = true;
  await time.advance(2 * minute);
  expect(await first()).toBe(7);
  await time.advance(minute);
  expect([await first(), await second()]).toEqual([undefined, 7]);
});
