import type { Machine } from '../engine/machine.ts';
import { startMs } from '../scenarios/basic/plan.ts';

/** Read-only calls, which cannot leave a claim behind. */
const changesNothing = /^a (look-up|query|count) /;

/**
 * How often a claim may have counted as an attempt without a failed handler run, within a time
 * span: its process was stopped, or could not release the claim.
 */
export const mishapsIn = (machines: readonly Machine[], fromMs: number, untilMs: number): number =>
  machines
    .flatMap(({ stops, badCalls }) => [
      ...stops,
      ...badCalls.filter(({ what }) => !changesNothing.test(what)).map(({ atMs }) => atMs),
    ])
    .filter((atMs) => atMs - startMs >= fromMs && atMs - startMs <= untilMs).length;
