import { documentId, hash } from '../../../src/shared/core/message.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { Book } from './book.ts';
import { type Cell, clockCells, frozenCells, pausedCells, unrenewedCells } from './cells.ts';
import { consumer, heldAt, leaseMs } from './plan.ts';
import type { Stage } from './stage.ts';
import { verdictOf, type Worker } from './worker-process.ts';

/**
 * The workers of second lives. Each has a topic of its own name, and the heir what the dead have
 * left.
 */
export type Workers = Readonly<Record<'heir' | 'holder' | 'ahead' | 'paused', Worker>>;

/** So often a worker meets a live lease before its holder may end. */
const meetings = 3;
const beyondLeaseMs = leaseMs + 1_000;

export async function clockPart(
  stage: Stage,
  { holder, ahead }: Workers,
  chosen: (cell: Cell) => boolean,
): Promise<void> {
  await Promise.all(
    clockCells.filter(chosen).map(async (cell) => {
      await entered(stage, 'holder', cell);
      await stage.publish('ahead', cell);
      await Promise.any([
        ahead.until(`${cell.cell}: refused`, verdictOf(cell.cell, 'nack'), meetings),
        ahead.until(`${cell.cell}: done`, verdictOf(cell.cell, 'ack')),
      ]);
      stage.sink.release(cell.cell);
      await holder.until(`${cell.cell}: ended`, verdictOf(cell.cell));
    }),
  );
}

/**
 * A transaction that is frozen while another one commits. Time stands still, so it is aborted and
 * has not expired.
 */
export async function frozenInboxPart(
  stage: Stage,
  workers: Workers,
  book: Book,
  chosen: (cell: Cell) => boolean,
): Promise<void> {
  const cells = frozenCells.filter((cell) => cell.setup === 'inbox' && chosen(cell));
  await pausedPart(stage, workers, book, cells, async () => {});
}

/**
 * A run that outlives its lease: another one takes over and ends, and the late end changes nothing.
 * This ends every lease there is, also those of killed workers, so no other part may run beside it.
 */
export async function outlivedPart(
  stage: Stage,
  workers: Workers,
  book: Book,
  chosen: (cell: Cell) => boolean,
): Promise<void> {
  const paused = [...pausedCells, ...frozenCells].filter(
    (cell) => cell.setup !== 'inbox' && chosen(cell),
  );
  const unrenewed = unrenewedCells.filter(chosen);
  await Promise.all(unrenewed.map((cell) => entered(stage, 'holder', cell)));
  await pausedPart(stage, workers, book, paused, () => stage.advance(beyondLeaseMs));
  await Promise.all(
    unrenewed.map((cell) => outlived(stage, workers, workers.holder, book, cell, async () => {})),
  );
}

async function pausedPart(
  stage: Stage,
  workers: Workers,
  book: Book,
  cells: readonly Cell[],
  whilePaused: () => Promise<void>,
): Promise<void> {
  await Promise.all(cells.map((cell) => entered(stage, 'paused', cell)));
  if (cells.length > 0) workers.paused.pause();
  await whilePaused();
  let running = cells.length;
  const all = Promise.withResolvers<void>();
  const resume = () => {
    if (--running === 0) {
      workers.paused.resume();
      all.resolve();
    }
    return all.promise;
  };
  await Promise.all(
    cells.map((cell) => outlived(stage, workers, workers.paused, book, cell, resume)),
  );
}

async function outlived(
  stage: Stage,
  { heir }: Workers,
  holder: Worker,
  book: Book,
  cell: Cell,
  resume: () => Promise<void>,
): Promise<void> {
  const name = cell.cell;
  await stage.publish('heir', cell);
  await heir.until(`${name}: taken over`, verdictOf(name, 'ack'));
  const before = await recordOf(stage, cell);
  stage.sink.release(heldAt(cell), beyondLeaseMs);
  await resume();
  await holder.until(`${name}: its late end`, verdictOf(name));
  const after = await recordOf(stage, cell);
  if (after?.runId !== before?.runId || after?.state !== 'done') {
    book.repeated(
      cell,
      `after the late end the record shows ${after?.state} of run ${after?.runId}, expected done of ${before?.runId}`,
    );
  }
  // Who has begun nothing, or has stopped in time, is none.
  if (cell.trouble !== 'none') return;
  const isCounted = holder.lines.some((line) => line.said === 'zombie' && line.cell === name);
  if (!isCounted) book.repeated(cell, `the run that outlived its lease is not counted as a zombie`);
}

/**
 * Its first process is between claim and end, or where its trouble is, and stays there until its
 * release.
 */
export async function entered(stage: Stage, topic: string, cell: Cell): Promise<void> {
  stage.sink.hold(heldAt(cell));
  await stage.publish(topic, cell);
  await stage.sink.entered(heldAt(cell));
}

/** By the store that decides. */
export async function recordOf(
  stage: Stage,
  { cell, setup }: Cell,
): Promise<DedupRecord | undefined> {
  const store = await stage.stores.truthOf(setup);
  return (await store.get(documentId(consumer, hash(cell))))?.record;
}
