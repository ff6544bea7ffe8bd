import { attribute } from '../../../src/shared/core/message.ts';
import { until } from '../../support/until.ts';
import { type Cell, cellOf, taskFor } from './cells.ts';
import { plainPart, projectId } from './plan.ts';
import type { Recorded, Stage } from './stage.ts';

export const waitingTopic = 'lossy-waited';
const deadTopic = 'waited-dead';
const last = 10;
/**
 * Longer than a lease, so that the holder must renew it. Shorter than the ack deadline, which the
 * client extends in real time only.
 */
const predecessorMs = 40_000;

/**
 * Resolves to what the dead-letter policy of the subscription takes away: what was nacked five
 * times.
 */
export async function openWaiting(stage: Stage): Promise<readonly Recorded[]> {
  const nacked = await stage.record(deadTopic);
  const deadLetterPolicy = {
    deadLetterTopic: `projects/${projectId}/topics/${deadTopic}`,
    maxDeliveryAttempts: 5,
  };
  await stage.open(waitingTopic, { deadLetterPolicy });
  return nacked;
}

/** Messages that have to wait for the one before them. */
export async function waitingPart(
  stage: Stage,
  nacked: readonly Recorded[],
): Promise<readonly Cell[]> {
  const cells = (['nothing', 'parking'] as const).flatMap((without) => {
    const given = { role: 'none', stop: 'nowhere', consumer: 'waiting', without, last };
    return [
      {
        cell: cellOf({
          ...given,
          situation: `${last - 1} wait for one that takes ${predecessorMs} ms`,
        }),
        isLate: false,
      },
      {
        cell: cellOf({
          ...given,
          situation: `${last - 1} wait for one that comes after ${predecessorMs} ms`,
        }),
        isLate: true,
      },
    ];
  });
  const publish = (cell: Cell, seq: number) =>
    stage.publish(waitingTopic, taskFor(cell), plainPart(seq));
  await Promise.all(
    cells.map(async ({ cell, isLate }) => {
      if (!isLate) {
        stage.sink.hold(cell.cell, 1);
        await publish(cell, 1);
        await stage.sink.entered(cell.cell, 1);
      }
      await Promise.all(Array.from({ length: last - 1 }, (_, index) => publish(cell, index + 2)));
      const hasLetter = () =>
        nacked.some(({ attributes }) => attributes[attribute.stream] === cell.cell);
      await until(
        `${cell.cell}: its messages are parked or one is a dead letter`,
        async () => hasLetter() || (await stage.parkedOf(cell)) === last - 1,
      );
    }),
  );
  await stage.pass(predecessorMs);
  for (const { cell, isLate } of cells) {
    if (isLate) await publish(cell, 1);
    else stage.sink.release(cell.cell, 1);
  }
  await stage.dismiss([]);
  return cells.map(({ cell }) => cell);
}
