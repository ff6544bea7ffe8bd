import { expect, test, vi } from 'vitest';
import { manualTime } from '../../../src/entry/emulator.ts';
import { createAdmission, type Permit } from '../../../src/shared/execution/admission.ts';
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
  recordStart: vi.fn(async () => true),
  changePhase: vi.fn(async () => {}),
});

test('a message queued behind a crash suspect records its start only when admitted', async () => {
  const admission = createAdmission(manualTime());
  const suspect = await admission.acquire([holdIn('suspect', true, 3)], true, undefined, false);
  const next = holdIn(admission.phaseOfClaim(false, false, undefined), false);
  const acquiring = admission.acquire([next], true, undefined, false);
  expect(next.recordStart).not.toHaveBeenCalled();
  (suspect as Permit).release();
  await acquiring;
  expect(next.recordStart).toHaveBeenCalledExactlyOnceWith(undefined);
});

test('a last attempt that runs alone gives up its isolation before another handler starts', async () => {
  const time = manualTime();
  const admission = createAdmission(time);
  const last = holdIn(undefined, true, 1);
  await admission.acquire([last], true, undefined, false);
  const written = Promise.withResolvers<void>();
  vi.mocked(last.changePhase).mockReturnValue(written.promise);
  await time.advance(60_000);
  const onSlot = vi.fn();
  const next = holdIn(undefined, true, 1);
  void Promise.resolve(admission.acquire([next], true, undefined, false)).then(onSlot);
  await time.advance(1);
  expect(last.recordStart).toHaveBeenCalledExactlyOnceWith('isolated');
  expect(last.changePhase).toHaveBeenCalledExactlyOnceWith(undefined);
  expect(onSlot).not.toHaveBeenCalled();
  written.resolve();
  await time.advance(1);
  expect(onSlot).toHaveBeenCalledWith(expect.objectContaining({ release: expect.any(Function) }));
  expect(next.recordStart).not.toHaveBeenCalled();
});
