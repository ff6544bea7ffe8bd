import type { Cell, Cut, Fault, Protection } from './plan.ts';

let count = 0;

/** With a schema of its own, so that no other cell's relay finishes its work. */
export function newCell(situation: string, role: Fault, stop = '', without: Cell['without'] = 'nothing'): Cell {
  const id = `cell${++count}`;
  const where = [situation, role, stop].filter(Boolean).join(', ');
  return { id, schema: id, cell: `${where} (${id})`, situation, role, stop, without };
}

/** The steps of a situation in a run without a fault. */
export type Way = { readonly situation: string; readonly steps: readonly string[] };

const isWrite = (step: string) => /^(INSERT|UPDATE|DELETE|COMMIT)\b/.test(step);
/** Polls repeat for as long as a run takes, so only the first two of each read count. */
const isPoll = (step: string) => /^(SELECT|WITH|LISTEN|ModifyAckDeadline)\b/.test(step) && Number(/ (\d+)$/.exec(step)?.[1] ?? 1) > 2;

export const killedCells = ({ situation, steps }: Way): Cell[] =>
  steps.filter((step) => !isPoll(step)).map((step) => newCell(situation, 'worker killed', step));

/** Each COMMIT meets all four faults. Any other write may commit by itself: it loses its answer, and in one situation meets silence too. */
export function cutCells(ways: readonly Way[]): Cell[] {
  const silenced = new Set<string>();
  const cutsOf = (step: string): Cut[] => {
    if (step.startsWith('COMMIT')) return ['cut before', 'cut after', 'silent before', 'silent after'];
    // The application's own statements wait for as long as its pool lets them.
    if (/ (orders|effects) |\d$/.test(step) || silenced.has(step)) return ['cut after'];
    silenced.add(step);
    return ['cut after', 'silent after'];
  };
  return ways.flatMap(({ situation, steps }) =>
    steps
      .filter((step) => isWrite(step) && / sent\b/.test(step))
      .flatMap((step) => cutsOf(step).map((cut) => newCell(situation, cut, step))),
  );
}

/** Broken programs, each with the fault that shows it. */
const controls: Readonly<Record<Protection, readonly [situation: string, role: Fault, stop?: string]>> = {
  'the effect in the transaction': ['inbox', 'worker killed', 'COMMIT sent'],
  'the publish before the commit': ['outbox', 'worker killed', 'COMMIT done'],
  'the publish in the transaction': ['outbox', 'none'],
  'a relay that sees late commits': ['late commit', 'none'],
  'the same key after a lost answer': ['outbox', 'cut after', 'COMMIT sent'],
  'the stream': ['parking', 'none'],
  'the delay': ['delay', 'none'],
};

export const controlCells = (): Cell[] =>
  Object.entries(controls).map(([without, [situation, role, stop]]) => newCell(situation, role, stop, without as Protection));

/** Up to `most` cells of each group. */
export function sample(cells: readonly Cell[], most: number, groupOf: (cell: Cell) => string, random: () => number): Cell[] {
  const shuffled = cells.map((cell) => ({ cell, rank: random() })).sort((left, right) => left.rank - right.rank);
  return [...Map.groupBy(shuffled, ({ cell }) => groupOf(cell)).values()].flatMap((group) => group.slice(0, most).map(({ cell }) => cell));
}
