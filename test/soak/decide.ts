/** A message body, which identifies one line of one order. */
export type Line = { readonly order: string; readonly line: number };

export const linesOfOrder = 50;

/**
 * The route of an order's lines: as a stream through fifo, directly through dedup, or through the
 * delay function and the release service to dedup.
 */
export type Way = 'fifo' | 'dedup' | 'delay';
export const wayOf = (order: number): Way =>
  order % 100 === 0 ? 'delay' : order % 10 === 1 ? 'fifo' : 'dedup';

export type Faults = { lost: number; doubled: number; outOfOrder: number };

/** Counts an order's lost, duplicated and out-of-order lines. Each order has lines 0 to 49. */
export function faultsOf(way: Way, booked: readonly number[]): Faults {
  const { size } = new Set(booked);
  const late = booked.filter((line, index) => line < (booked[index - 1] ?? 0));
  return {
    lost: linesOfOrder - size,
    doubled: booked.length - size,
    outOfOrder: way === 'fifo' ? late.length : 0,
  };
}

/**
 * The allowed heap growth. Compiled code and bounded caches still grow after the first measurement,
 * by 25 bytes per message in the dedup function.
 */
const slackMb = 10;

/** The names of the processes whose heap has grown by more than `slackMb`. */
export const grown = (
  before: Readonly<Record<string, number>>,
  after: Readonly<Record<string, number>>,
): string[] =>
  Object.entries(after).flatMap(([name, mb]) => (mb > (before[name] ?? 0) + slackMb ? [name] : []));
