// A platform adds instances for open requests, and cannot see a backlog in the database. So a pass
// with more due work than slots creates extra wake-ups. They are numbered from 1 in each round, and
// form a tree: only a wake-up that still finds waiting work creates its children.

const roundMs = 10_000;
/** Keeps the instances busy while the wake-ups of the next round are being dispatched. */
const overlapMs = 2_000;
const childCount = 8;
const maxExtraWakeUps = 1_000;
/** The default of the library's Terraform module. */
const assumedDispatchLimit = 100;

/** An extra wake-up. `atMs` is the start of its round. */
export type ExtraWakeUp = { readonly atMs: number; readonly extra: number };

/** For how long an extra wake-up still starts work. A late task thus leaves its queue quickly. */
export const restOfRoundMs = ({ atMs }: ExtraWakeUp, nowMs: number): number =>
  atMs + roundMs + overlapMs - nowMs;

/**
 * The most extra wake-ups in a round.
 * @param dispatchLimits the concurrent dispatches of each queue, if known
 * @param isShared whether the queues also hold delayed messages, which keep half of the dispatches
 */
export function extraLimitOf(
  dispatchLimits: readonly (number | undefined)[],
  isShared: boolean,
): number {
  const sum = dispatchLimits.reduce((all: number, one) => all + (one ?? assumedDispatchLimit), 0);
  return Math.min(isShared ? Math.floor(sum / 2) : sum - 1, maxExtraWakeUps);
}

/**
 * The extra wake-ups that a pass creates.
 * @param parent the wake-up of this pass, if that is an extra wake-up
 * @param wanted how many extra wake-ups the whole round should have
 */
export function extraWakeUpsOf(
  parent: ExtraWakeUp | undefined,
  wanted: number,
  nowMs: number,
): ExtraWakeUp[] {
  const roundAtMs = Math.floor(nowMs / roundMs) * roundMs;
  const { atMs, extra } =
    parent && parent.atMs >= roundAtMs ? parent : { atMs: roundAtMs, extra: 0 };
  return Array.from({ length: childCount }, (_, index) => ({
    atMs,
    extra: extra * childCount + index + 1,
  })).filter((child) => child.extra <= wanted);
}
