import type { Cell, Cut, Fault, Protection } from './plan.ts';

let count = 0;

/** With a schema of its own, so that no other cell's relay finishes its work. */
export function newCell(
  situation: string,
  role: Fault,
  stop = '',
  without: Cell['without'] = 'nothing',
): Cell {
  const id = `cell${++count}`;
  const where = [situation, role, stop].filter(Boolean).join(', ');
  return { id, schema: id, cell: `${where} (${id})`, situation, role, stop, without };
}

/** The steps of a situation in a run without a fault. */
export type Way = { readonly situation: string; readonly steps: readonly string[] };

const isWrite = (step: string) => /^(INSERT|UPDATE|DELETE|COMMIT)\b/.test(step);
/** After these steps, something outside the process may have changed. */
const hasChanged = (step: string) =>
  /^(received|effect made)|^(INSERT|UPDATE|DELETE|COMMIT|Publish|Acknowledge)\b.* done/.test(step);
/** The first pass of the expiry, which finds nothing. */
const isExpiry = (step: string) => step.startsWith('DELETE dedup');
const withoutCount = (step: string) => step.replace(/ \d+$/, '');

/** @returns a function that is true at its first call with each name */
function firstTimes(): (name: string) => boolean {
  const seen = new Set<string>();
  return (name) => !seen.has(name) && Boolean(seen.add(name));
}

/**
 * A kill after every change, in every situation. A kill at any other step leaves the state of the
 * change before it, so each of those is tried in one situation, unless `isExhaustive`.
 */
export function killedCells(ways: readonly Way[], isExhaustive: boolean): Cell[] {
  const isNew = firstTimes();
  const isTried = (step: string) =>
    isExhaustive || (hasChanged(step) && !isExpiry(step)) || isNew(withoutCount(step));
  return ways.flatMap(({ situation, steps }) =>
    steps.filter(isTried).map((step) => newCell(situation, 'worker killed', step)),
  );
}

/**
 * Every COMMIT meets all four faults. Any other write may commit by itself, so it loses its answer:
 * in one situation, unless `isExhaustive`.
 */
export function cutCells(ways: readonly Way[], isExhaustive: boolean): Cell[] {
  const isNew = firstTimes();
  const cutsOf = (step: string): Cut[] => {
    if (step.startsWith('COMMIT'))
      return ['cut before', 'cut after', 'silent before', 'silent after'];
    if (!isExhaustive && !isNew(step)) return [];
    return step !== withoutCount(step) ? ['cut after'] : ['cut after', 'silent after'];
  };
  return ways.flatMap(({ situation, steps }) =>
    steps
      .filter((step) => isWrite(step) && / sent\b/.test(step))
      .flatMap((step) => cutsOf(step).map((cut) => newCell(situation, cut, step))),
  );
}

/** Broken programs, each with the fault that shows it. */
const controls: Readonly<
  Record<Protection, readonly [situation: string, role: Fault, stop?: string]>
> = {
  'the effect in the transaction': ['inbox', 'worker killed', 'COMMIT sent'],
  'the publish before the commit': ['outbox', 'worker killed', 'COMMIT done'],
  'the publish in the transaction': ['outbox', 'none'],
  'a relay that sees late commits': ['late commit', 'none'],
  'the same key after a lost answer': ['outbox', 'cut after', 'COMMIT sent'],
  'the stream': ['parking', 'none'],
  'the delay': ['delay', 'none'],
};

export const controlCells = (): Cell[] =>
  Object.entries(controls).map(([without, [situation, role, stop]]) =>
    newCell(situation, role, stop, without as Protection),
  );

/** Up to `most` cells of each group. */
export function sample(
  cells: readonly Cell[],
  most: number,
  groupOf: (cell: Cell) => string,
  random: () => number,
): Cell[] {
  const shuffled = cells
    .map((cell) => ({ cell, rank: random() }))
    .sort((left, right) => left.rank - right.rank);
  return [...Map.groupBy(shuffled, ({ cell }) => groupOf(cell)).values()].flatMap((group) =>
    group.slice(0, most).map(({ cell }) => cell),
  );
}
