import { expect, test } from 'vitest';
import { slotStateOf } from '../../../src/runtime/consume/health.ts';

test.each([
  [[5_000], 'running', true],
  [[100, 99], 'running', true],
  [[100, 5_000], 'stalled', true],
  [[1_000, 5_000], 'hung', false],
])('two slots whose calls have run for %j ms are %s', (agesMs, state, ok) => {
  const running = new Set(
    agesMs.map((ageMs, index) => ({
      messageId: `${index}`,
      sinceMs: -ageMs,
      isAborted: () => false,
    })),
  );
  const limits = { slots: 2, slowMs: 100, hungMs: 1_000 };
  expect(slotStateOf({ running, abandoned: new Set(), endedCount: 0 }, limits, 0)).toMatchObject({
    state,
    ok,
  });
});
