import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runCommand } from '../../support/processes/command.ts';
import { startNode } from '../../support/processes/node-process.ts';
import { hangMs } from '../../support/time/until.ts';

const main = join(import.meta.dirname, '../../../dist/src/cli/main.js');
const anyPorts = ['--pubsub-port=0', '--firestore-port=0', '--tasks-port=0'];
const variable = 'export PTK_EMULATOR_MODE=production';

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-production-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test('emulator --production takes the flags of strict mode, and prints the mode, as does env for its data folder', async () => {
  const dataDir = `--data-dir=${newFolder()}`;
  const lines: string[] = [];
  const args = [main, 'emulator', ...anyPorts, dataDir, '--production', '--print-permissions'];
  const { child, ended } = startNode({ args, env: {} }, (line) => lines.push(line));
  onTestFinished(() => void child.kill('SIGKILL'));
  await vi.waitUntil(
    () => child.exitCode !== null || lines.some((line) => line.startsWith('# faults')),
    hangMs,
  );
  expect(lines).toContain(variable);
  expect((await runCommand(['emulator', 'env', dataDir], {}))[1]).toContain(variable);
  child.kill('SIGTERM');
  expect(await ended).toMatchObject({ code: 0 });
});

test('emulator env prints the mode only with --production', async () => {
  expect((await runCommand(['emulator', 'env', '--production'], {}))[1]).toContain(variable);
  expect((await runCommand(['emulator', 'env'], {}))[1]).not.toContain('PTK_EMULATOR_MODE');
});

test('emulator env --production rejects the data folder of an emulator in another mode', async () => {
  const folder = newFolder();
  writeFileSync(join(folder, 'env.json'), '{}');
  const args = ['emulator', 'env', '--production', '--data-dir', folder];
  const [code, , stderr] = await runCommand(args, {});
  expect([code, stderr]).toEqual([2, expect.stringContaining('restart it with --production')]);
});
