import { expect, test } from 'vitest';
import type { DelayLedger } from '../../../src/shared/delay/ledger.ts';
import { memoryDelayLedger } from '../../../src/testing/memory-delays.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { freezingClock } from '../../support/time/frozen-clock.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

test('a release frozen after its claim does not repeat another dispatch’s publish', async () => {
  const manual = manualSystem();
  const clock = freezingClock(manual.time);
  const system = { ...manual, clock };
  const ledger = memoryDelayLedger(clock);
  let isFirst = true;
  const freezing: DelayLedger = {
    ...ledger,
    async put(...args) {
      const answer = await ledger.put(...args);
      if (isFirst) {
        isFirst = false;
        clock.freeze(300_000);
        if (task) await world.dispatched(task);
      }
      return answer;
    },
  };
  const world = setUpDelay({ system, ledger }, { system, ledger: freezing }, { system, ledger });
  await world.delays.schedule(
    { data: Buffer.from('x'), key: 'k' },
    { id: 'order 7', at: clock.nowMs() + 20_000 },
  );
  const task = world.task(0);
  await manual.time.advance(20_000);
  if (task) await world.dispatched(task);
  expect([isFirst, world.topics.map(([, { attributes }]) => attributes['ptk-key'])]).toEqual([
    false,
    ['k'],
  ]);
});
