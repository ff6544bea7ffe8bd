import { expect, test, vi } from 'vitest';
import { honouringWaits } from '../../../src/runtime/consume/requested-waits.ts';
import { nack } from '../../../src/shared/core/delivery.ts';
import { longestWaitMs } from '../../../src/shared/core/wait.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

test.each([
  [longestWaitMs, 0],
  [longestWaitMs + 1, 1],
])('a nack for %i ms waits for the longest time, with %i warnings', async (askedMs, warnings) => {
  const warn = vi.fn();
  const handle = honouringWaits(async () => nack('inProgress', askedMs), false, { ...silentLog, warn });
  expect(await handle({ messageId: '1' } as never, {} as never)).toMatchObject({ wait: { forMs: longestWaitMs } });
  expect(warn).toHaveBeenCalledTimes(warnings);
});
