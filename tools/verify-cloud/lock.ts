import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Refusal } from './decide-project.ts';

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // The process belongs to another user.
    return Object(error).code === 'EPERM';
  }
}

/**
 * Reserves a project's state until this process ends. Each run writes its own file before it looks
 * for others, so two runs never both continue, even beside the file of a killed run.
 * @throws Refusal if another run has the lock
 */
export function lockProject(folder: string, projectId: string): void {
  const fileOf = (pid: number) => join(folder, `${projectId}.${pid}.lock`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(fileOf(process.pid), '');
  process.once('exit', () => rmSync(fileOf(process.pid), { force: true }));

  for (const name of readdirSync(folder)) {
    const [, project, digits] = /^(.+)\.(\d+)\.lock$/.exec(name) ?? [];
    const pid = Number(digits);
    if (project !== projectId || pid === process.pid) continue;
    if (isRunning(pid))
      throw new Refusal(
        `Another run is using the project ${projectId}. Wait until that run ends.\n` +
          `If process ${pid} is not verify:cloud, delete ${fileOf(pid)}.`,
      );
    rmSync(fileOf(pid), { force: true });
  }
}
