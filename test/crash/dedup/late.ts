import { textOf } from '../../../src/shared/core/errors.ts';
import { hangMs } from '../../support/until.ts';
import { holds } from '../timing.ts';
import type { Book } from './book.ts';
import { type Cell, lateElsewhereCells, lateHereCells, lateRenewalCells } from './cells.ts';
import { entered, recordOf, type Workers } from './leases.ts';
import { heldAt } from './plan.ts';
import type { Stage } from './stage.ts';
import { verdictOf, type Worker } from './worker-process.ts';

/** Writes that land when whoever sent them has given them up. */
export async function latePart(
  stage: Stage,
  { holder, heir }: Workers,
  book: Book,
  chosen: (cell: Cell) => boolean,
): Promise<void> {
  await Promise.all([
    ...lateRenewalCells.filter(chosen).map((cell) => lateRenewal(stage, holder, book, cell)),
    ...lateHereCells.filter(chosen).map(async (cell) => {
      await landsGivenBack(stage, holder, book, cell);
      await withinLease(book, cell, async () => {
        stage.sink.release(heldAt(cell));
        await holder.until(`${cell.cell}: done`, verdictOf(cell.cell, 'ack'));
      });
    }),
    ...lateElsewhereCells.filter(chosen).map(async (cell) => {
      await landsGivenBack(stage, holder, book, cell);
      await withinLease(book, cell, async () => {
        await stage.publish('heir', cell);
        await heir.until(`${cell.cell}: done`, verdictOf(cell.cell, 'ack'));
      });
      stage.sink.release(heldAt(cell));
    }),
  ]);
}

async function lateRenewal(stage: Stage, holder: Worker, book: Book, cell: Cell): Promise<void> {
  // Its effect is under way: that is where it stays.
  stage.sink.hold(cell.cell);
  await stage.publish('holder', cell);
  await stage.sink.entered(cell.cell);
  await lands(stage, holder, book, cell);
  stage.sink.release(cell.cell);
  await holder.until(`${cell.cell}: ended`, verdictOf(cell.cell, 'ack'));
  const { state } = (await recordOf(stage, cell)) ?? {};
  if (state !== 'done') book.repeated(cell, `its message was acked, and its record says ${state}`);
}

async function landsGivenBack(stage: Stage, holder: Worker, book: Book, cell: Cell): Promise<void> {
  await entered(stage, 'holder', cell);
  if (cell.trouble === 'late claim') return lands(stage, holder, book, cell);
  const isCommitted = await holds(hangMs, async () => (await stage.made(cell)) > 0);
  if (!isCommitted) book.lost(cell, 'the late commit was refused: the cell shows nothing');
}

async function lands(stage: Stage, holder: Worker, book: Book, cell: Cell): Promise<void> {
  await holder.until(
    `${cell.cell}: a write held back`,
    (line) => line.said === 'held back' && line.cell === cell.cell,
  );
  const line = holder.lines.find((each) => each.said === 'held back' && each.cell === cell.cell);
  if (line?.said !== 'held back') return;
  const { key, record, expected, keepMs } = line.write;
  const put = await (await stage.stores.truthOf(cell.setup)).put(key, record, expected, keepMs);
  if (!('version' in put)) book.lost(cell, 'the late write was refused: the cell shows nothing');
}

/**
 * The stores' time does not advance here, so a message that waits for the lease of the late write
 * to end is never done.
 */
async function withinLease(book: Book, cell: Cell, done: () => Promise<void>): Promise<void> {
  await done().catch((error: unknown) =>
    book.lost(
      cell,
      `its message was not done within the lease of the late write: ${textOf(error)}`,
    ),
  );
}
