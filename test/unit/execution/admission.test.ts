import { expect, test, vi } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';
import { createAdmission, type Slot } from '../../../src/shared/execution/admission.ts';
import type { Hold, Phase } from '../../../src/shared/execution/job.ts';

const holdIn = (phase: Phase | undefined, isLastAttempt: boolean, crashes = 0): Hold => ({
  lease: {
    isLost: () => false,
    regain: async () => true,
    lockRow: async () => undefined,
  },
  phase,
  recordsStart: false,
  isLastAttempt,
  crashes,
  recordPhase: vi.fn(async () => true),
});

test("a message that waits for a suspect's last attempt records its start, so that its crash counts", async () => {
  const admission = createAdmission(manualTime());
  const suspect = await admission.acquire([holdIn('suspect', true, 3)], true, undefined, false);
  const next = holdIn(admission.phaseOfClaim(false, false, undefined), false);
  const acquiring = admission.acquire([next], true, undefined, false);
  expect(next.recordPhase).not.toHaveBeenCalled();
  (suspect as Slot).release();
  await acquiring;
  expect(next.recordPhase).toHaveBeenCalledExactlyOnceWith(undefined);
});

test('a last attempt that runs alone gives up its isolation before another handler starts', async () => {
  const time = manualTime();
  const admission = createAdmission(time);
  const last = holdIn(undefined, true, 1);
  await admission.acquire([last], true, undefined, false);
  const written = Promise.withResolvers<boolean>();
  vi.mocked(last.recordPhase).mockReturnValue(written.promise);
  const onSlot = vi.fn();
  const next = holdIn(undefined, true, 1);
  void Promise.resolve(admission.acquire([next], true, undefined, false)).then(onSlot);
  await time.advance(1);
  expect(vi.mocked(last.recordPhase).mock.calls).toEqual([['isolated'], [undefined]]);
  expect(onSlot).not.toHaveBeenCalled();
  written.resolve(true);
  await time.advance(1);
  expect(onSlot).toHaveBeenCalledWith(expect.objectContaining({ release: expect.any(Function) }));
  expect(next.recordPhase).not.toHaveBeenCalled();
});
