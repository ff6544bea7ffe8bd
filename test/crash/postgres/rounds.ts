import { hangMs, until } from '../../support/until.ts';
import type { Way } from './cells.ts';
import type { Cell } from './plan.ts';
import type { Stage } from './stage.ts';

/**
 * The next worker waits this long for the keys and streams of a killed one, as it does for
 * Pub/Sub's ack deadline.
 */
const victimLeaseMs = 10_000;
/**
 * Twice the store's timeout, so that a write on a silent connection can be repeated within the
 * lease.
 */
export const leaseMs = 20_000;

/** One process finishes the cells, and meets their cuts. @returns the steps that each cell took */
export async function surviveRound(stage: Stage, cells: readonly Cell[]): Promise<Way[]> {
  await Promise.all(cells.map(stage.open));
  const lines = await (
    await stage.start({ name: 'survivor', part: 'survivor', cells, leaseMs })
  ).end();
  return cells.map(({ id, situation }) => ({
    situation,
    steps: lines.find((line) => line.id === id)?.steps ?? [],
  }));
}

/**
 * One process freezes each cell at its stop, and is killed with SIGKILL. Then another finishes
 * them.
 */
export async function killRound(stage: Stage, cells: readonly Cell[]): Promise<void> {
  await Promise.all(cells.map(stage.open));
  await (
    await stage.start({ name: 'victim', part: 'victim', cells, leaseMs: victimLeaseMs })
  ).end();
  await (await stage.start({ name: 'heir', part: 'survivor', cells, leaseMs })).end();
}

/**
 * Two processes handle the cells, lap after lap, while the server is killed and restarted. Neither
 * process is restarted.
 * @returns the longest time for which the server was away
 */
export async function loadRound(
  stage: Stage,
  cells: readonly Cell[],
  kills: number,
  random: () => number,
): Promise<number> {
  await Promise.all(cells.map(stage.open));
  const helper = await stage.start({ name: 'helper', part: 'helper', cells, leaseMs });
  const survivor = await stage.start({ name: 'survivor', part: 'survivor', cells, leaseMs });
  const effects = async () => {
    helper.check();
    survivor.check();
    return (await Promise.all(cells.map(stage.effectsOf))).map((made) => made.length);
  };
  const total = async () => (await effects()).reduce((sum, count) => sum + count, 0);
  await until(
    'every situation is under way',
    async () => (await effects()).every((count) => count > 0),
    10 * hangMs,
    200,
  );
  let longestMs = 0;
  for (let kill = 0; kill < kills; kill++) {
    const enough = (await total()) + 20 + Math.floor(random() * 60);
    await until('the workers are busy', async () => (await total()) >= enough, 10 * hangMs, 200);
    const startMs = performance.now();
    await stage.server.kill();
    await stage.server.restart();
    longestMs = Math.max(longestMs, performance.now() - startMs);
  }
  for (const cell of cells)
    stage.journalOf(cell).write({ is: 'done', name: 'load' }, { is: 'done', name: 'stop' });
  await survivor.end();
  helper.check();
  await helper.kill();
  return longestMs;
}
