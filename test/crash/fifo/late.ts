import type { Book } from './book.ts';
import { type Cell, cellOf, mayRepeat, taskFor } from './cells.ts';
import { type LateWrite, type Line, plainPart, troubleAt } from './plan.ts';
import type { Stage } from './stage.ts';
import type { Worker } from './worker-process.ts';

const topic = 'late';
const last = 3;

/**
 * A process whose write of a cursor lands when it was given up; then another one goes on in the
 * stream.
 */
export async function latePart(
  stage: Stage,
  book: Book,
  heirTopic: string,
): Promise<readonly Cell[]> {
  const given = { role: 'none', stop: 'nowhere', consumer: 'late', last };
  const renewal = cellOf({
    ...given,
    situation: 'a renewal that was given up lands before the commit',
    trouble: 'late renewal',
  });
  const claim = cellOf({
    ...given,
    situation: 'a claim lands when its delivery was given back',
    trouble: 'late claim',
  });
  const commitOf = (situation: string) => cellOf({ ...given, situation, trouble: 'late commit' });
  const commit = commitOf('a commit lands when its delivery was given back');
  const heldOn = commitOf(
    'a commit that holds on for a parked one lands when its delivery was given back',
  );
  const tooLate = commitOf('a commit arrives when another run has gone on');
  const cells = [renewal, claim, commit, heldOn, tooLate];
  const publish = (to: string, cell: Cell, seqs: readonly number[]) =>
    Promise.all(seqs.map((seq) => stage.publish(to, taskFor(cell, { count: 1 }), plainPart(seq))));
  await stage.open(topic);
  stage.sink.hold(renewal.cell, 2);
  stage.sink.hold(renewal.cell, 3);
  stage.sink.hold(troubleAt(claim), 1);
  await Promise.all([
    publish(topic, renewal, [2, 3]),
    publish(topic, claim, [1]),
    publish(topic, heldOn, [2]),
  ]);
  const worker = await stage.start('late', {
    mode: 'walk',
    subscriptions: [topic],
    hasTrouble: true,
  });

  const answered = ({ cell }: Cell, seq: number, kind: 'ack' | 'nack') =>
    worker.until(
      `${cell}: ${kind} of ${seq}`,
      (line: Line) =>
        line.said === 'verdict' && line.cell === cell && line.seq === seq && line.kind === kind,
    );
  const lands = async (cell: Cell) => {
    if (!(await stage.land(await heldBack(worker, cell))))
      throw new Error(`${cell.cell}: the late write was refused: it shows nothing`);
  };
  // Parked, so that the run of 2 holds on for 3: a renewal looks like the commit between the two.
  await Promise.all([
    answered(renewal, 2, 'ack'),
    answered(renewal, 3, 'ack'),
    answered(heldOn, 2, 'ack'),
  ]);
  await Promise.all([renewal, commit, heldOn, tooLate].map((cell) => publish(topic, cell, [1])));
  await Promise.all([
    stage.sink.entered(renewal.cell, 2),
    ...[claim, commit, heldOn, tooLate].map((cell) => heldBack(worker, cell)),
  ]);

  // The claim and the commits are given up, and the renewal is sent.
  await stage.tick();
  await Promise.all([
    stage.sink.entered(troubleAt(claim), 1),
    ...[commit, heldOn, tooLate].map((cell) => answered(cell, 1, 'nack')),
  ]);
  await Promise.all([claim, commit, heldOn].map(lands));
  stage.sink.release(troubleAt(claim), 1);

  // The renewal is given up.
  await stage.tick();
  await lands(renewal);
  stage.sink.release(renewal.cell, 2);
  await stage.sink.entered(renewal.cell, 3);
  const { last: done } = await stage.lastOf(renewal);
  if (done !== 2) book.lost(renewal, `number 3 has begun, and the cursor is at ${done}`);
  stage.sink.release(renewal.cell, 3);
  await answered(renewal, 1, 'ack');

  // Nobody can know that it had its effect.
  mayRepeat(tooLate, 1);
  if (!(await stage.tickUntil(async () => (await stage.lastOf(tooLate)).last === 1)))
    book.lost(tooLate, 'no other run has gone on');
  if (await stage.land(await heldBack(worker, tooLate)))
    book.lost(tooLate, 'its late commit was applied over that of another run');

  await Promise.all(cells.map((cell) => publish(heirTopic, cell, [2, 3])));
  for (const cell of cells)
    if (!(await stage.tickUntil(async () => (await stage.lastOf(cell)).last === last)))
      book.lost(cell, 'its stream has not gone on');
  await stage.dismiss([worker]);
  return cells;
}

async function heldBack(worker: Worker, { cell }: Cell): Promise<LateWrite> {
  await worker.until(
    `${cell}: a write held back`,
    (line) => line.said === 'held back' && line.cell === cell,
  );
  const line = worker.lines.find((each) => each.said === 'held back' && each.cell === cell);
  if (line?.said !== 'held back') throw new Error(`${cell}: no write was held back`);
  return line.write;
}
