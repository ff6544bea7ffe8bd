import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../../scripts/servers/processes.ts';
import { inspected } from '../measure/inspected.ts';
import { startServer } from '../start/processes.ts';
import { load } from './load.ts';
import { printProfile } from './print-profile.ts';
import type { Side } from './sides.ts';

const loadMs = 3_000;

const startWith = (flags: readonly string[], side: Side) =>
  startServer({ ...side, args: [...flags, ...side.args] }, side.lane()());

/** Where a process spends its time until its first answer. */
export async function printStartProfile(name: string, side: Side): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-profile-'));
  try {
    const server = await startWith(
      [
        '--cpu-prof',
        '--cpu-prof-interval=250',
        `--cpu-prof-dir=${folder}`,
        '--cpu-prof-name=start',
      ],
      side,
    );
    const { ms } = await server.taken().finally(() => server.stop('SIGTERM'));
    printProfile(
      `Start of ${name}, ${ms.toFixed(0)} ms`,
      JSON.parse(readFileSync(join(folder, 'start'), 'utf8')),
    );
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Where a warm process spends its time under load. */
export async function printLoadProfile(name: string, side: Side): Promise<void> {
  const port = await freePort();
  const server = await startWith([`--inspect=${port}`, '--inspect-publish-uid=http'], side);
  try {
    await load(server, side, loadMs);
    const profiler = await inspected(port);
    await profiler.start();
    const { perSecond } = await load(server, side, loadMs);
    printProfile(`Messages of ${name}, ${perSecond.toFixed(0)} a second`, await profiler.stop());
    profiler.close();
  } finally {
    await server.stop();
  }
}
