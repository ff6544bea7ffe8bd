import { parseArgs } from 'node:util';
import { seedOf } from '../support/seed.ts';
import { type Book, createBook } from './book.ts';
import { type Cell, cellsOfRound, walkedCells } from './delay/cells.ts';
import { judge, messagesIn, repeatsIn } from './delay/judge.ts';
import { killedCrew, walkingCrew, waysOf } from './delay/lives.ts';
import { topics } from './delay/plan.ts';
import { playRound } from './delay/rounds.ts';
import { controls, type Situation } from './delay/situations.ts';
import { faults, openStage } from './delay/stage.ts';
import { troubledPart } from './delay/troubled.ts';
import type { CrashTest } from './figures.ts';
import { timing } from './timing.ts';

const rounds = 4;
const processes = { function: 3, client: 3, hop: 1, release: 4 } as const;
const oneProcess = { function: 1, client: 1, hop: 1, release: 1 } as const;

/**
 * The function, the release and clients killed at each await of theirs, whichever those are, while
 * answers are lost; then late writes and releases that freeze. `--short` is one round, with one
 * process for each; `--situation NAME` goes the ways of that one alone.
 */
export const crashTest: CrashTest = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: 'string' },
      cells: { type: 'string', default: '' },
      situation: { type: 'string' },
      short: { type: 'boolean', default: false },
    },
  });
  const seed = seedOf(values.seed);
  console.log(`seed ${seed}`);
  const isTried = ({ name }: Situation) =>
    values.situation === undefined || name === values.situation;
  const walked = walkedCells.filter(({ given }) => isTried(given));
  if (walked.length === 0) throw new Error(`there is no situation "${values.situation}"`);
  const tried = controls.filter(({ situation }) => isTried(situation));
  const protections = values.cells === '' ? [...new Set(tried.map(({ without }) => without))] : [];
  const stage = await openStage(seed);
  const book: Book<Cell> = createBook({
    judge: (cell) => judge(cell, stage.published(cell.cell)),
    effects: ({ cell }) => messagesIn(stage.published(cell)).length,
    // Where answers are lost, the client sends again by itself.
    repeats: ({ cell, topic }) => (topic === topics.plain ? repeatsIn(stage.published(cell)) : 0),
  });
  const mark = timing();
  try {
    const [walker, ...heirs] = await Promise.all([
      stage.start('walker', 'walk'),
      stage.start('heir-1', 'work'),
      stage.start('heir-2', 'work'),
    ]);
    stage.front.leadOthers(heirs);
    await playRound({
      stage,
      book,
      name: 'walk',
      cells: walked,
      crew: walkingCrew(stage, walker, walked),
    });
    mark('every way gone once');
    stage.setFaults(faults);
    const ways = waysOf(walker, walked);
    const all: Cell[] = [...walked];
    for (let round = 0; round < (values.short ? 1 : rounds); round++) {
      const cells = cellsOfRound(ways, round, values.short).filter(({ cell }) =>
        cell.includes(values.cells),
      );
      const killing = {
        stage,
        book,
        cells,
        round,
        processes: values.short ? oneProcess : processes,
      };
      await playRound({ stage, book, name: `round ${round}`, cells, crew: killedCrew(killing) });
      all.push(...cells);
      mark(`round ${round} of ${cells.length} cells over, ${stage.kills()} kills`);
    }
    all.push(
      ...(await troubledPart(
        stage,
        book,
        ({ cell, given }) => isTried(given) && cell.includes(values.cells),
      )),
    );
    mark('late writes landed, and frozen releases thawed');
    for (const cell of all) book.judge(cell);
    book.print();
    console.log(`answers: ${stage.front.answers()}; faults: ${stage.faulted()}`);
    const controlsCaught = book.printControls(protections);
    const { lost, repeated } = book.broken();
    const cells = all.filter(
      ({ without, role }) => without === 'nothing' && role !== 'nobody',
    ).length;
    const figures = {
      cells,
      kills: stage.kills(),
      lost,
      undocumentedRepeats: repeated,
      controlsCaught,
    };
    return { figures, controls: protections.length };
  } finally {
    await stage.close();
  }
};
