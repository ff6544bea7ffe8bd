import type { Book } from './book.ts';
import { type Cell, cellOf, mayRepeat, taskFor } from './cells.ts';
import { plainPart, type Trouble, troubleAt } from './plan.ts';
import type { Stage } from './stage.ts';

/**
 * What the paused process is at: its messages in their order, and the one in whose handler it is.
 */
type Pause = { readonly cell: Cell; readonly order: readonly number[]; readonly at: number };

const topic = 'lossy-paused';
const last = 3;

const frozen = (trouble: Trouble): Pause => ({
  cell: cellOf({
    role: 'paused beyond its lease',
    situation: trouble,
    stop: 'handler',
    consumer: 'paused',
    last,
    trouble,
  }),
  order: [1],
  at: 1,
});

const pauses: readonly Pause[] = [
  frozen('frozen between its claim and its handler'),
  frozen('frozen in its handler, before the effect'),
  ...(['nothing', 'the version of the cursor'] as const).flatMap((without) => {
    const given = { role: 'paused beyond its lease', consumer: 'paused', without, last };
    return [
      {
        cell: cellOf({ ...given, situation: 'in the handler of the head', stop: 'handler' }),
        order: [1],
        at: 1,
      },
      {
        cell: cellOf({ ...given, situation: 'in the handler of a parked one', stop: 'handler' }),
        order: [2, 1],
        at: 2,
      },
    ];
  }),
];

/** Under which name its process is held. */
const heldAt = ({ cell }: Pause): string => (cell.trouble === 'none' ? cell.cell : troubleAt(cell));

/**
 * As `kill -STOP` in a handler, for so long at least and until another process has taken the stream
 * and gone on; then `kill -CONT`.
 */
export async function pausedPart(
  stage: Stage,
  book: Book,
  heirTopic: string,
  frozenMs: number,
): Promise<readonly Cell[]> {
  const { sink } = stage;
  const publish = (to: string, { cell }: Pause, order: readonly number[], isTogether: boolean) =>
    order.map((seq, index) =>
      stage.publish(to, taskFor(cell, { count: order.length, isTogether }), plainPart(seq, index)),
    );
  await stage.open(topic);
  for (const each of pauses) sink.hold(heldAt(each), each.at);
  await Promise.all(pauses.flatMap((each) => publish(topic, each, each.order, false)));
  // It walks: so its messages come one after the other.
  const paused = await stage.start('paused', {
    mode: 'walk',
    subscriptions: [topic],
    hasTrouble: true,
  });
  await Promise.all(pauses.map((each) => sink.entered(heldAt(each), each.at)));
  stage.freeze(paused);
  sink.gone('paused');
  // Who has begun nothing yet has no effect when it is thawed.
  for (const { cell, at } of pauses) if (cell.trouble === 'none') mayRepeat(cell, at);
  await Promise.all(pauses.flatMap((each) => publish(heirTopic, each, [1, 2, 3], true)));
  await stage.pass(frozenMs);
  for (const { cell } of pauses)
    if (!(await stage.tickUntil(async () => (await stage.lastOf(cell)).last === last)))
      throw new Error(`${cell.cell}: nobody went on after its lease`);
  const before = await Promise.all(pauses.map(({ cell }) => stage.lastOf(cell)));
  await stage.thaw(paused);
  for (const each of pauses) sink.release(heldAt(each), each.at);
  await Promise.all(
    pauses.map(async ({ cell }, index) => {
      const ended = (line: (typeof paused.lines)[number]) =>
        line.said === 'verdict' && line.cell === cell.cell && line.seq === 1;
      await paused.until(`${cell.cell}: its late end`, ended);
      const verdict = paused.lines.find(ended);
      if (verdict?.said === 'verdict' && verdict.kind === 'ack')
        book.lost(cell, `its message was acked as ${verdict.reason} by the paused process`);
      const after = await stage.lastOf(cell);
      const { last = 0, rev = 0 } = before[index] ?? {};
      if (after.last !== last || after.rev !== rev)
        book.repeated(
          cell,
          `its late end moved the cursor from ${last} (rev ${rev}) to ${after.last} (rev ${after.rev})`,
        );
      cell.last = 4;
    }),
  );
  // Copies of all, and the number that follows.
  await Promise.all(pauses.flatMap((each) => publish(heirTopic, each, [1, 2, 3, 4], true)));
  await stage.dismiss([paused]);
  return pauses.map(({ cell }) => cell);
}
