import { expect, test, vi } from 'vitest';
import { retry } from '../../../../src/entry/index.ts';
import { createExecutor } from '../../../../src/shared/execution/executor.ts';
import { createBatches } from '../../../../src/shared/fifo/batch/batches.ts';
import { silentLog, testContext, testMessage } from '../../../../src/testing/doubles.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

const later = retry({ delayMs: 1 });

test.each([
  [[later, undefined], 1],
  [[undefined, later], 0],
])(
  'a warning reports a success after a postponed message of the same stream: %j',
  async (values, count) => {
    const warn = vi.fn();
    const parts = { consumer: 'c', system: manualSystem(), log: { ...silentLog, warn } };
    const executor = createExecutor(parts, () => values, { isBatched: true });
    const { strategy } = createBatches(
      parts,
      { size: 2, waitMs: 1_000, concurrency: 1, deliveries: 4, retryDeliveries: 2 },
      executor,
    );
    const turn = { batch: { line: { isStopped: false, close: async () => {} }, onJoined() {} } };
    await Promise.all(
      values.map(() =>
        strategy.run({
          message: testMessage(),
          context: testContext(),
          holds: [],
          turn,
          isAborted: () => false,
        } as never),
      ),
    );
    expect(warn).toHaveBeenCalledTimes(count);
  },
);
