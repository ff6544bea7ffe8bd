import { deadLetterTopic } from '../../../src/shared/transports/dead-letters.ts';
import { until } from '../../support/until.ts';
import { type Cell, cellOf, taskFor } from './cells.ts';
import type { Protection } from './controls.ts';
import { createOperator } from './operator.ts';
import { deadTopic, encounterLast, type Line, operatedConsumer, plainPart } from './plan.ts';
import { lostAnswers, type Stage } from './stage.ts';

/**
 * Number 2 of a stream is skipped once its consumer waits there. While its dead letter is stored,
 * another operator resumes the stream.
 */
type Encounter = { readonly cell: Cell; readonly other: 'nobody' | 'resumes' | 'resumes by force' };

function encounter(
  other: Encounter['other'],
  without: Protection | 'nothing' = 'nothing',
): Encounter {
  const situation =
    other === 'nobody'
      ? 'a number is skipped before it comes'
      : `another one ${other} what is skipped`;
  return {
    other,
    cell: cellOf({
      role: 'none',
      situation,
      stop: 'nowhere',
      consumer: operatedConsumer,
      last: encounterLast,
      without,
    }),
  };
}

const encounters = [encounter('resumes'), encounter('resumes by force'), encounter('nobody')];
const controls = [
  encounter('resumes', 'the claim of a command'),
  encounter('resumes', 'the letter of a skipped number'),
  encounter('resumes by force', 'the version in a command'),
  encounter('nobody', 'the memory of skipped numbers'),
];
export const encounterControls = controls.map(({ cell }) => cell.without);

/**
 * Two operators meet in the middle of a command, in streams that the heirs handle. The second
 * command is given from inside the first one's dead-letter port, and time stands still, so the
 * interleaving is always the same.
 */
export async function meet(
  stage: Stage,
  heirTopic: string,
): Promise<{ cells: readonly Cell[]; lines: readonly Line[] }> {
  const { db, publisher, time } = stage.sending;
  const lines: Line[] = [];
  const deadLetters = deadLetterTopic(publisher, deadTopic);
  const { commandsFor, give } = createOperator({
    db,
    pubsub: stage.pubsub,
    time,
    deadLetters,
    say: (line) => void lines.push(line),
  });
  const play = async ({ cell, other }: Encounter) => {
    const task = taskFor(cell);
    const publish = (seq: number, fails = 0) =>
      stage.publish(heirTopic, task, { ...plainPart(seq), originMs: seq, fails });
    const reaches = (last: number, state?: string) =>
      until(`${cell.cell}: the stream is ${state ?? 'done'} at ${last}`, async () => {
        const status = await commandsFor(task).status(cell.cell);
        return status.last === last && (state === undefined || status.state === state);
      });
    const resumed = async () => {
      if (
        (await give(task, { verb: 'resume', seq: 0, force: other === 'resumes by force' })) ===
        'done'
      )
        await reaches(encounterLast);
    };
    await publish(1);
    await reaches(1);
    await publish(3);
    await reaches(1, 'waiting');
    if (other === 'nobody') {
      await give(task, { verb: 'skip', seq: 2, force: false });
      await publish(2);
    } else {
      // Its attempts are used up with the third; then it would run.
      await publish(2, 3);
      await reaches(1, 'blocked');
      await give(task, { verb: 'skip', seq: 2, force: false }, resumed);
    }
  };
  // A lost answer could hide a control's fault: a copy that comes after the skip, for one, is a
  // dead letter without the command.
  await stage.setFaults([]);
  await Promise.all(controls.map(play));
  await stage.setFaults(lostAnswers);
  await Promise.all(encounters.map(play));
  return { cells: [...encounters, ...controls].map(({ cell }) => cell), lines };
}
