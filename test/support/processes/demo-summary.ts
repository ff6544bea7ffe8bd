import { expect } from 'vitest';
import type { DemoResult } from '../../../demo/report.ts';

/** @throws Error with the output if the demo has printed no summary */
export function summaryOf(output: string): DemoResult {
  const [line] = /^\{"demo".*/m.exec(output) ?? [];
  if (!line) throw new Error(`The demo printed no summary:\n${output}`);
  return JSON.parse(line).demo;
}

/** Expects that each webhook had its effect once, in order and on time, despite many duplicates. */
export function expectSurvivedFaults(summary: DemoResult, webhooks: number): void {
  expect(summary).toMatchObject({
    published: webhooks,
    effects: webhooks,
    lost: 0,
    doubled: 0,
    outOfOrder: 0,
    early: 0,
  });
  expect(summary.duplicatesInjected).toBeGreaterThan((50 * webhooks) / 329);
  expect(summary.duplicatesSuppressed).toBeGreaterThan((50 * webhooks) / 329);
}
