/** The body of a message: which line of which order it is. */
export type Line = { readonly order: string; readonly line: number };

export const linesOfOrder = 50;

/**
 * How the lines of an order travel: as a stream through fifo, through dedup, or through the delay
 * function and the release to dedup.
 */
export type Way = 'fifo' | 'dedup' | 'delay';
export const wayOf = (order: number): Way =>
  order % 100 === 0 ? 'delay' : order % 10 === 1 ? 'fifo' : 'dedup';

export type Faults = { lost: number; doubled: number; outOfOrder: number };

/** What is wrong with the lines that were booked for an order, which has the lines 0 to 49. */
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
 * Compiled code and caches that have a limit still grow after the first look, by less than this. In
 * the dedup function it is 25 bytes a message.
 */
const slackMb = 10;

/** The processes whose heap has grown. */
export const grown = (
  before: Readonly<Record<string, number>>,
  after: Readonly<Record<string, number>>,
): string[] =>
  Object.entries(after).flatMap(([name, mb]) => (mb > (before[name] ?? 0) + slackMb ? [name] : []));
