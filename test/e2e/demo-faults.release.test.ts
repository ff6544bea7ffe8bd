import { describe, expect, test } from 'vitest';
import { runDemo } from './run-demo.ts';

/** Longer than a demo that gives up: it says what is missing. */
describe('demo', { timeout: 600_000 }, () => {
  test.each([[[]], [['--store', 'postgres']]])(
    '%j: with faults and a kill -9 every webhook has its effect once, in order and on time',
    async (flags) => {
      const { code, demo } = await runDemo('--seed', '11', ...flags);
      expect(demo).toMatchObject({
        published: 329,
        effects: 329,
        lost: 0,
        doubled: 0,
        outOfOrder: 0,
        early: 0,
      });
      expect(demo.duplicatesInjected).toBeGreaterThan(50);
      expect(demo.duplicatesSuppressed).toBeGreaterThan(50);
      expect(code).toBe(0);
    },
  );
});
