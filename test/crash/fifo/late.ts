import { setTimeout as pause } from 'node:timers/promises';
import { holds } from '../timing.ts';
import type { Book } from './book.ts';
import { type Cell, cellOf, mayRepeat, taskFor } from './cells.ts';
import { givesUpAfterMs, type LateWrite, type Line, leases, plainPart, troubleAt } from './plan.ts';
import type { Stage } from './stage.ts';
import type { Worker } from './worker-process.ts';

const topic = 'late';
const last = 3;
const longestMs = 60_000;

/** A process whose write of a cursor lands when it was given up; then another one goes on in the stream. */
export async function latePart(stage: Stage, book: Book, heirTopic: string): Promise<readonly Cell[]> {
  const given = { role: 'none', stop: 'nowhere', consumer: 'late', last };
  const renewal = cellOf({ ...given, situation: 'a renewal that was given up lands before the commit', trouble: 'late renewal' });
  const claim = cellOf({ ...given, situation: 'a claim lands when its delivery was given back', trouble: 'late claim' });
  const commitOf = (situation: string) => cellOf({ ...given, situation, trouble: 'late commit' });
  const commit = commitOf('a commit lands when its delivery was given back');
  const heldOn = commitOf('a commit that holds on for a parked one lands when its delivery was given back');
  const tooLate = commitOf('a commit arrives when another run has gone on');
  const cells = [renewal, claim, commit, heldOn, tooLate];
  const publish = (to: string, cell: Cell, seqs: readonly number[]) =>
    Promise.all(seqs.map((seq) => stage.publish(to, taskFor(cell, { count: 1 }), plainPart(seq))));
  await stage.open(topic);
  stage.sink.hold(renewal.cell, 2);
  stage.sink.hold(renewal.cell, 3);
  stage.sink.hold(troubleAt(claim), 1);
  await Promise.all([publish(topic, renewal, [2, 3]), publish(topic, claim, [1]), publish(topic, heldOn, [2])]);
  const worker = await stage.start('late', { mode: 'walk', subscriptions: [topic], leaseMs: leases.late, hasTrouble: true });

  /** So many deliveries of it. */
  const ended = (cell: Cell, count: number) =>
    worker.until(`${cell.cell}: ${count} deliveries`, (line) => line.said === 'verdict' && line.cell === cell.cell, count);
  const renewed = async () => {
    // Parked, so that the run of 2 holds on for 3: a renewal looks like the commit between the two.
    await ended(renewal, 2);
    await publish(topic, renewal, [1]);
    await stage.sink.entered(renewal.cell, 2);
    await lands(stage, worker, renewal, givesUpAfterMs);
    stage.sink.release(renewal.cell, 2);
    await stage.sink.entered(renewal.cell, 3);
    const { last: done } = await stage.lastOf(renewal);
    if (done !== 2) book.lost(renewal, `number 3 has begun, and the cursor is at ${done}`);
    stage.sink.release(renewal.cell, 3);
  };
  const claimed = async () => {
    await stage.sink.entered(troubleAt(claim), 1);
    await lands(stage, worker, claim, 0);
    stage.sink.release(troubleAt(claim), 1);
  };
  const committed = async (cell: Cell, parked: number) => {
    await ended(cell, parked);
    await publish(topic, cell, [1]);
    await heldBack(worker, cell);
    const isGivenBack = (line: Line) => line.said === 'verdict' && line.cell === cell.cell && line.kind === 'nack';
    await worker.until(`${cell.cell}: given back`, isGivenBack);
    await lands(stage, worker, cell, 0);
  };
  const refused = async () => {
    await publish(topic, tooLate, [1]);
    const write = await heldBack(worker, tooLate);
    // Nobody can know that it had its effect.
    mayRepeat(tooLate, 1);
    if (!(await holds(longestMs, async () => (await stage.lastOf(tooLate)).last === 1))) book.lost(tooLate, 'no other run has gone on');
    if (await stage.land(write)) book.lost(tooLate, 'its late commit was applied over that of another run');
  };
  await Promise.all([renewed(), claimed(), committed(commit, 0), committed(heldOn, 1), refused()]);
  await Promise.all(cells.map((cell) => publish(heirTopic, cell, [2, 3])));
  await Promise.all(
    cells.map(async (cell) => {
      const startMs = performance.now();
      const isDone = await holds(longestMs, async () => (await stage.lastOf(cell)).last === last);
      if (!isDone) book.lost(cell, `its stream has not gone on within ${longestMs} ms`);
      console.log(`${cell.cell}: gone on after ${Math.round(performance.now() - startMs)} ms`);
    }),
  );
  return cells;
}

async function lands(stage: Stage, worker: Worker, cell: Cell, afterMs: number): Promise<void> {
  const write = await heldBack(worker, cell);
  await pause(afterMs);
  if (!(await stage.land(write))) throw new Error(`${cell.cell}: the late write was refused: it shows nothing`);
}

async function heldBack(worker: Worker, { cell }: Cell): Promise<LateWrite> {
  await worker.until(`${cell}: a write held back`, (line) => line.said === 'held back' && line.cell === cell);
  const line = worker.lines.find((each) => each.said === 'held back' && each.cell === cell);
  if (line?.said !== 'held back') throw new Error(`${cell}: no write was held back`);
  return line.write;
}
