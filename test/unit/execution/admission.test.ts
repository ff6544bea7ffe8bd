import { expect, test, vi } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';
import { createAdmission, type Slot } from '../../../src/shared/execution/admission.ts';
import type { Hold, Phase } from '../../../src/shared/execution/job.ts';

const holdIn = (phase: Phase | undefined, isLastAttempt: boolean): Hold => ({
  lease: {
    isLost: () => false,
    regain: async () => true,
    lockRow: async () => undefined,
  },
  phase,
  recordsStart: false,
  isLastAttempt,
  recordStart: vi.fn(async () => true),
});

test("a message that waits for a suspect's last attempt records its start, so that its crash counts", async () => {
  const admission = createAdmission(manualTime());
  const suspect = await admission.acquire([holdIn('suspect', true)], true, undefined, false);
  const next = holdIn(admission.phaseOfClaim(false, false, undefined), false);
  const acquiring = admission.acquire([next], true, undefined, false);
  expect(next.recordStart).not.toHaveBeenCalled();
  (suspect as Slot).release();
  await acquiring;
  expect(next.recordStart).toHaveBeenCalledExactlyOnceWith(undefined);
});
