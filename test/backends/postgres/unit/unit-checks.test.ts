import { expect, test } from 'vitest';
import { gatheringChecks } from '../../../../src/shared/fifo/run/unit-checks.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

function gathering(queued: number) {
  const { clock, time } = manualSystem();
  const gather = gatheringChecks(clock, () => queued);
  let checks = 0;
  return {
    async checksAfter(ms: number) {
      await time.advance(ms);
      return checks;
    },
    endUnit() {
      queued -= 1;
      void gather().then(() => checks++);
    },
  };
}

test('a unit checks at once if no other waits for a connection', async () => {
  const { endUnit, checksAfter } = gathering(0);
  endUnit();
  expect(await checksAfter(0)).toBe(1);
});

test('units check together once half of the queue is left', async () => {
  const { endUnit, checksAfter } = gathering(6);
  endUnit();
  endUnit();
  expect(await checksAfter(0)).toBe(0);
  endUnit();
  expect(await checksAfter(0)).toBe(3);
});

test('no check waits for more than 100 ms behind slow handlers', async () => {
  const { endUnit, checksAfter } = gathering(90);
  for (const before of [0, 2]) {
    endUnit();
    expect(await checksAfter(99)).toBe(before);
    endUnit();
    expect(await checksAfter(1)).toBe(before + 2);
  }
});
