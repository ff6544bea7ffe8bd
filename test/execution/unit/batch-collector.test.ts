import { expect, test } from 'vitest';
import { pause } from '../../../src/shared/core/time.ts';
import { createCollector } from '../../../src/shared/fifo/batch/collector.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

test.each([2, 3])(
  'with one connection for %i calls, waiting messages go before the retries that follow a slow one',
  async (concurrency) => {
    const { clock, time } = manualSystem();
    const called: string[] = [];
    const collector = createCollector<{ id: string; isRetry: boolean; isAlone: boolean }>(
      { size: 10, waitMs: 0, concurrency, capacity: 1, deliveries: 30, retryDeliveries: 30 },
      clock,
      async (batch) => {
        called.push(...batch.map(({ id }) => id));
        await pause(clock, 20_000);
      },
    );
    for (const id of ['retry 1', 'retry 2', 'retry 3'])
      collector.add({ id, isRetry: true, isAlone: true }, 0);
    for (const id of ['a', 'b']) {
      await time.advance(1_000);
      collector.add({ id, isRetry: false, isAlone: false }, 0);
    }
    await time.advance(18_500);
    expect(called).toEqual(['retry 1', 'a', 'b', ...(concurrency > 2 ? ['retry 2'] : [])]);
  },
);
