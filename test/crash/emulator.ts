import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { seededRandom } from '../../src/emulator/core/faults.ts';
import type { Addresses } from '../../tools/bench/emulator/servers.ts';
import { printTable } from '../../tools/bench/measure/figures.ts';
import { run } from '../../tools/scripts/servers/processes.ts';
import { seed as defaultSeed } from '../support/runner/seed.ts';
import { until } from '../support/time/until.ts';
import { documentsPart } from './emulator/documents.ts';
import { messagesPart } from './emulator/messages.ts';
import type { Finding, Part } from './emulator/part.ts';
import { tasksPart } from './emulator/tasks.ts';
import type { CrashTest } from './figures.ts';

const here = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const anyPorts = ['--pubsub-port', '0', '--firestore-port', '0', '--tasks-port', '0', '--json'];
const command = { script: here('../../src/cli/main.ts'), args: ['emulator', ...anyPorts] };
const everyControl = ['writing before the answer', 'writing deletions'];
/**
 * A control run uses an emulator with one safeguard removed. One kill is enough, because such a run
 * fails at every kill.
 */
const controlKills = 1;
/**
 * The emulator is killed once every service has confirmed a number of operations in this range. The
 * load continues until then.
 */
const fewestOperations = 100;
const mostOperations = 500;

type Program = { readonly script: string; readonly args: readonly string[] };
type Totals = { confirmed: number; lost: number; repeated: number };

/**
 * Puts the emulator under load, kills it with SIGKILL at seeded random moments, and restarts it on
 * the same data folder. `--controls none` skips the control runs, which use an emulator with one
 * safeguard removed.
 */
export const crashTest: CrashTest = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: 'string' },
      kills: { type: 'string', default: '20' },
      controls: { type: 'string' },
    },
  });
  const seed = Number(values.seed ?? defaultSeed);
  const kills = Number(values.kills);
  console.log(`seed ${seed}`);
  const totals = await runKills(command, kills, seededRandom(seed), console.log);
  const rows = [...totals].map(([promise, { confirmed, lost, repeated }]) => [
    promise,
    `${confirmed}`,
    `${lost}`,
    `${repeated}`,
  ]);
  printTable([[`after ${kills} kills`, 'confirmed', 'lost', 'came again'], ...rows]);
  for (const [promise, { confirmed }] of totals)
    if (confirmed === 0) throw new Error(`nothing was confirmed that "${promise}" is about`);
  const controls = values.controls === 'none' ? [] : everyControl;
  const caught: string[] = [];
  for (const without of controls) {
    const control = { script: here('./emulator/unsafe-emulator.ts'), args: ['--without', without] };
    const { lost, repeated } = sum(
      await runKills(control, controlKills, seededRandom(seed), () => {}),
    );
    if (lost + repeated > 0) caught.push(without);
    console.log(
      `control without ${without}: ${lost} lost, ${repeated} came again${lost + repeated > 0 ? '' : ', NOT CAUGHT'}`,
    );
  }
  const { confirmed, lost, repeated } = sum(totals);
  return {
    figures: {
      cases: totals.size * kills,
      faults: { kill: kills },
      effects: confirmed,
      lost,
      undocumentedRepeats: repeated,
      controlsCaught: caught.length,
    },
    controls: controls.length,
  };
};

/** Kills and restarts the program repeatedly. Returns each guarantee's totals over all kills. */
async function runKills(
  program: Program,
  kills: number,
  random: () => number,
  say: (line: string) => void,
): Promise<Map<string, Totals>> {
  const folder = mkdtempSync(join(tmpdir(), 'crash-emulator-'));
  const parts: Part[] = [messagesPart(random), documentsPart(random), await tasksPart(random)];
  let addresses: Addresses = { pubsub: '', firestore: '', tasks: '' };
  const emulator = await run({
    name: 'the emulator',
    script: program.script,
    args: [...program.args, '--data-dir', folder],
    env: {},
    untilReady: async (firstLine) => {
      addresses = JSON.parse(await firstLine);
    },
  });
  const totals = new Map<string, Totals>();
  try {
    for (const part of parts) await part.prepare(addresses);
    for (let kill = 1; kill <= kills; kill++) {
      const operations = Math.round(
        fewestOperations + random() * (mostOperations - fewestOperations),
      );
      let isKilled = false;
      const loads = Promise.all(parts.map((part) => part.load(addresses, () => isKilled)));
      const isLoaded = () => parts.every((part) => part.confirmed() >= operations);
      await Promise.race([
        until(`each service has confirmed ${operations} operations`, isLoaded),
        loads,
      ]);
      isKilled = true;
      await emulator.kill();
      await loads;
      for (const part of parts) await part.afterKill?.();
      await emulator.restart();
      const findings = (await Promise.all(parts.map((part) => part.check(addresses)))).flat();
      for (const finding of findings) add(totals, finding, say);
      say(
        `kill ${kill} after ${operations} operations: ${findings.map(({ confirmed }) => confirmed).join(' ')} confirmed`,
      );
    }
  } finally {
    for (const part of parts) part.close();
    await emulator.kill();
    rmSync(folder, { recursive: true });
  }
  return totals;
}

function add(
  totals: Map<string, Totals>,
  { promise, confirmed, lost, repeated }: Finding,
  say: (line: string) => void,
): void {
  const before = totals.get(promise) ?? { confirmed: 0, lost: 0, repeated: 0 };
  totals.set(promise, {
    confirmed: before.confirmed + confirmed,
    lost: before.lost + lost.length,
    repeated: before.repeated + repeated.length,
  });
  for (const what of [...lost.slice(0, 3), ...repeated.slice(0, 3)])
    say(`  broken: ${promise}: ${what}`);
}

function sum(totals: ReadonlyMap<string, Totals>): Totals {
  const all = { confirmed: 0, lost: 0, repeated: 0 };
  for (const { confirmed, lost, repeated } of totals.values()) {
    all.confirmed += confirmed;
    all.lost += lost;
    all.repeated += repeated;
  }
  return all;
}
