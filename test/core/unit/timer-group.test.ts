import { expect, test, vi } from 'vitest';
import { createTimerGroup, untilClose } from '../../../src/shared/core/time.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

test('after unref, timers still fire once and on time, unless they are cancelled', async () => {
  const base = manualSystem();
  const group = createTimerGroup(base);
  const { clock } = group.system;
  const startMs = clock.monotonicMs();
  const firedAtMs: number[] = [];
  const set = (ms: number) =>
    clock.after(ms, () => firedAtMs.push(clock.monotonicMs() - startMs), untilClose);
  set(10);
  set(100);
  const [cancelBefore, cancelAfter] = [set(110), set(120)];
  cancelBefore();
  await base.time.advance(50);
  group.unref();
  cancelAfter();
  set(200);
  await base.time.advance(1_000);
  expect(firedAtMs).toEqual([10, 100, 250]);
});

test('the clock behind a group gets the hint of each timer', () => {
  const base = manualSystem();
  const after = vi.fn(base.clock.after);
  const group = createTimerGroup({ ...base, clock: { ...base.clock, after } });
  group.system.clock.after(10, () => {}, untilClose);
  expect(after).toHaveBeenCalledWith(10, expect.any(Function), untilClose);
});
