import type { Book } from '../book.ts';
import { type Cell, expectedOf, troubledCells } from './cells.ts';
import { instants, landPath, leaseMs } from './plan.ts';
import { callOf, publishAll, settleCall } from './rounds.ts';
import type { Stage } from './stage.ts';
import type { Worker } from './worker-process.ts';

const name = 'troubled';

/**
 * Writes of the ledger that land when their process has given them up, and releases that are frozen
 * until another dispatch has published.
 */
export async function troubledPart(
  stage: Stage,
  book: Book<Cell>,
  chosen: (cell: Cell) => boolean,
): Promise<readonly Cell[]> {
  const cells = troubledCells.filter(chosen);
  const of = (...troubles: readonly Cell['trouble'][]) =>
    cells.filter(({ trouble }) => troubles.includes(trouble));
  const [called, late, frozen] = [of('late call'), of('late claim', 'late end'), of('frozen')];
  if (cells.length === 0) return cells;
  const { front } = stage;
  const quiet = (what: string) => stage.until(`${name}: ${what}`, stage.isQuiet);
  stage.setFaults([]);
  const [giving, freezing] = await Promise.all([
    stage.start('giving-up', 'stop'),
    stage.start('freezing', 'stop'),
  ]);
  const beginMs = stage.nowMs();
  front.know(cells);
  for (const cell of cells) cell.expected = expectedOf(cell, beginMs);
  const round = { stage, book, name, cells, crew: { open: async () => [], end: async () => {} } };
  await publishAll(round, beginMs);
  await quiet('all messages scheduled');

  front.lead(called, 'client', giving);
  await Promise.all(called.map((cell) => front.post(cell, '/call', callOf(cell, beginMs))));
  await lands(giving, called);
  front.killed(giving);
  await Promise.all(called.map((cell) => settleCall(round, cell, beginMs)));
  await stage.leapTo(beginMs + instants.early);
  await quiet('what was rescheduled waits');

  front.lead(late, 'release', giving);
  front.lead(frozen, 'release', freezing);
  await stage.leapTo(beginMs + instants.due);
  const said = (worker: Worker, what: string, those: readonly Cell[]) => () =>
    those.every(({ cell }) =>
      worker.lines.some((line) => line.said === what && 'cell' in line && line.cell === cell),
    );
  await stage.until(`${name}: writes given up`, said(giving, 'given up', late));
  await stage.until(`${name}: stopped at the publish`, said(freezing, 'stopped', frozen));
  freezing.pause();
  front.left(freezing);
  await lands(giving, late);
  front.killed(giving);
  await front.goOn(giving);
  await stage.retryTasks();
  await stage.leapTo(stage.nowMs() + leaseMs);
  await quiet('others have released');

  // What it is told is there when it is thawed.
  const told = front.goOn(freezing);
  freezing.resume();
  await told;
  await stage.until(`${name}: thawed`, said(freezing, 'ended', frozen));
  await stage.until(`${name}: nothing is left`, stage.isEmpty);
  return cells;
}

async function lands(worker: Worker, cells: readonly Cell[]): Promise<void> {
  await fetch(worker.url + landPath);
  for (const { cell } of cells) {
    const isOf = (line: (typeof worker.lines)[number]) =>
      line.said === 'landed' && line.cell === cell;
    await worker.until(`${cell}: its late write`, isOf);
    const line = worker.lines.find(isOf);
    if (line?.said !== 'landed' || !line.isApplied)
      throw new Error(`${cell}: the late write was refused: it shows nothing`);
  }
}
