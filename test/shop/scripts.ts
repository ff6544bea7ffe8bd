import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished } from 'vitest';
import { root } from '../package/archive.ts';
import { seed } from '../support/runner/seed.ts';

/** Starts a script in a process group of its own, as a terminal does. */
export function startScript(script: string, ...args: readonly string[]) {
  const child = spawn(process.execPath, [script, ...args], { cwd: root, detached: true });
  onTestFinished(() => void child.kill('SIGTERM'));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  return {
    output: () => output.trim(),
    exitCode: once(child, 'close').then(([code]) => code),
    pressCtrlC: () => process.kill(-Number(child.pid), 'SIGINT'),
  };
}

/** What `npm run test:shop` runs after the build. */
export async function testShop(...args: readonly string[]) {
  const run = startScript('test/shop/main.ts', '--seed', String(seed), ...args);
  const [code, output] = [await run.exitCode, run.output()];
  const lastLine = output.split('\n').at(-1) ?? '';
  expect(lastLine, output).toMatch(/^\{"shop":/);
  return { code, output, lastLine };
}
