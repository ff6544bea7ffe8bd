import { parseArgs } from 'node:util';
import { seededRandom } from '../../src/emulator/core/faults.ts';
import { forEachConcurrently } from '../../src/shared/core/time.ts';
import { seedOf } from '../support/seed.ts';
import { createBook } from './book.ts';
import type { CrashTest } from './figures.ts';
import {
  controlCells,
  cutCells,
  killedCells,
  newCell,
  sample,
  type Way,
} from './postgres/cells.ts';
import type { Effect } from './postgres/journal.ts';
import { judge, type Verdict } from './postgres/judge.ts';
import type { Cell } from './postgres/plan.ts';
import { killRound, leaseMs, loadRound, surviveRound } from './postgres/rounds.ts';
import { situationOf, situations } from './postgres/situations.ts';
import { openStage, type Stage } from './postgres/stage.ts';
import { timing } from './timing.ts';

const cellsOfProcess = 30;
const roundsAtOnce = 3;
/**
 * `publish` in the application's own transaction waits for as long as its client does. The full run
 * leaves a silent COMMIT to the toolkit.
 */
const queryTimeoutMs = 8_000;
const isCommit = (step: string) => step.startsWith('COMMIT');

/**
 * Workers on `connect({ database: postgres(pool) })` killed at each await, connections cut or
 * silent around each commit, and the server killed under load. `--short` takes a sample, and
 * `--all` tries the steps that situations share in each of them.
 * `--situation NAME` and `--cells TEXT` choose cells, and `--keep` keeps their journals.
 */
export const crashTest: CrashTest = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: 'string' },
      cells: { type: 'string', default: '' },
      situation: { type: 'string', multiple: true },
      kills: { type: 'string' },
      short: { type: 'boolean', default: false },
      all: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
    },
  });
  const seed = seedOf(values.seed);
  console.log(`seed ${seed}`);
  const serverKills = Number(values.kills ?? (values.short ? 2 : 10));
  if (!(Number.isInteger(serverKills) && serverKills >= 1))
    throw new Error(`--kills is "${values.kills}"; it must be a whole number from 1`);
  const tried = values.situation?.map(situationOf) ?? situations;
  const isChosen = (cell: Cell) =>
    cell.cell.includes(values.cells) && tried.includes(situationOf(cell.situation));
  const disturbed = tried.filter(({ isUndisturbed }) => !isUndisturbed);
  const mark = timing();

  const seen = new Map<
    Cell,
    Verdict & { readonly effects: readonly Effect[]; readonly isReached: boolean }
  >();
  const look = async (stage: Stage, cells: readonly Cell[], mayOutliveLeases = false) => {
    for (const cell of cells) {
      const [journal, effects] = [stage.journalOf(cell), await stage.effectsOf(cell)];
      const isReached = cell.role === 'none' || journal.isDone('stop');
      seen.set(cell, { ...judge(cell, journal, effects, mayOutliveLeases), effects, isReached });
    }
  };
  const controls = controlCells().filter(isChosen);
  let kills = 0;

  const workerFaults = async (stage: Stage) => {
    const walked = disturbed.map(({ name }) => newCell(name, 'none'));
    const ways = await surviveRound(stage, walked);
    await look(stage, walked);
    mark(`${ways.length} situations run without a fault`);
    const random = seededRandom(seed);
    const some = (cells: Cell[], most: number, groupOf: (cell: Cell) => string) =>
      values.short ? sample(cells.filter(isChosen), most, groupOf, random) : cells.filter(isChosen);
    const killed = [
      ...controls.filter(({ role }) => role === 'worker killed'),
      ...some(
        killedCells(values.short ? ways.map(beforeRelease) : ways, values.all),
        1,
        ({ situation }) => situation,
      ),
    ];
    // A silence lasts long, so its cells share their rounds.
    const cuts = cutCells(ways, values.all)
      .sort((left, right) => right.role.localeCompare(left.role))
      .filter(({ stop }) => !values.short || isCommit(stop))
      .map((cell) =>
        cell.role.startsWith('silent') && (values.short || !isCommit(cell.stop))
          ? { ...cell, queryTimeoutMs }
          : cell,
      );
    const survived = [
      ...controls.filter(({ role }) => role !== 'worker killed'),
      ...tried.flatMap(({ name, isUndisturbed }) => (isUndisturbed ? [newCell(name, 'none')] : [])),
      ...some(cuts, 2, ({ role }) => role),
    ];
    mark(`${killed.length} cells to kill, ${survived.length} to survive`);
    const play = async (cells: Cell[]) => {
      const isKilled = cells[0]?.role === 'worker killed';
      await (isKilled ? killRound : surviveRound)(stage, cells);
      if (isKilled) kills += 1;
      await look(stage, cells);
      const broken = cells.filter(
        (cell) => cell.without === 'nothing' && seen.get(cell)?.findings.length,
      );
      mark(
        `${cells.length} cells ${isKilled ? 'killed' : 'cut'}${broken.map(({ id }) => `, ${id} is broken`).join('')}`,
      );
    };
    await forEachConcurrently(
      roundsAtOnce,
      [...chunksOf(survived), ...chunksOf(killed)],
      play,
      () => true,
    );
  };

  /** All situations share one schema here, as the services of a team do. */
  const loaded = disturbed
    .map(({ name }) => ({ ...newCell(name, 'server killed'), schema: 'shared' }))
    .filter(isChosen);
  const serverFaults = async (stage: Stage) => {
    const awayMs = await loadRound(stage, loaded, serverKills, seededRandom(seed));
    await look(stage, loaded, awayMs > leaseMs / 2);
    mark(`the server killed ${serverKills} times, and away for ${Math.round(awayMs)} ms at most`);
  };

  const onStage = async (work: (stage: Stage) => Promise<void>) => {
    const stage = await openStage(values.keep);
    await work(stage).finally(stage.close);
  };
  const parts = [
    values.cells === 'server killed' || onStage(workerFaults),
    loaded.length > 0 && onStage(serverFaults),
  ];
  // Both stages must be closed before an error ends the process.
  await Promise.allSettled(parts);
  await Promise.all(parts);

  const effectsOf = (cell: Cell) => seen.get(cell)?.effects ?? [];
  const book = createBook<Cell>({
    judge: (cell) => seen.get(cell)?.findings ?? [],
    effects: (cell) => effectsOf(cell).length,
    repeats: (cell) => effectsOf(cell).length - new Set(effectsOf(cell).map(({ key }) => key)).size,
  });
  for (const [cell, { isReached }] of seen) {
    book.judge(cell);
    if (!isReached) book.unreached(cell);
  }
  book.print();
  const controlsCaught = book.printControls(controls.map(({ without }) => without));
  const { lost, repeated } = book.broken();
  const own = [...seen].filter(([{ without }]) => without === 'nothing');
  const sum = (count: 'outOfOrder' | 'early') =>
    own.reduce((total, [, verdict]) => total + verdict[count], 0);
  const met = own
    .filter(([{ role }, { isReached }]) => role !== 'none' && isReached)
    .map(([{ role }]) => role);
  const figures = {
    cells: met.length,
    kills,
    serverKills: loaded.length > 0 ? serverKills : 0,
    cuts: met.filter((role) => !role.endsWith('killed')).length,
    lost,
    undocumentedRepeats: repeated,
    outOfOrder: sum('outOfOrder'),
    early: sum('early'),
    controlsCaught,
  };
  return { figures, controls: controls.length };
};

/** A release that is killed holds its message for a minute, which is too long for the short run. */
const beforeRelease = ({ situation, steps }: Way): Way => ({
  situation,
  steps: situation.startsWith('delay') ? steps.slice(0, steps.indexOf('delay 0 answered')) : steps,
});

const chunksOf = (cells: readonly Cell[]): Cell[][] => [
  ...Map.groupBy(cells, (_, index) => Math.floor(index / cellsOfProcess)).values(),
];
