import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { runCli } from '../../../src/cli/program.ts';
import { longProbe } from '../data/long-probe.ts';

const main = fileURLToPath(new URL('../../../dist/src/cli/main.js', import.meta.url));

/**
 * The built command as a process of its own, with these variables alone: its exit code, and what it
 * prints.
 */
export function runCommand(
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
): Promise<readonly [code: number, stdout: string, stderr: string]> {
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const env = {
    PATH,
    NODE_COMPILE_CACHE,
    METADATA_SERVER_DETECTION: 'none',
    ...longProbe,
    ...variables,
  };
  return new Promise((resolve) => {
    execFile(process.execPath, [main, ...args], { env }, (error, stdout, stderr) =>
      resolve([Number(error?.code ?? 0), stdout, stderr]),
    );
  });
}

/**
 * The lines that a command prints, with these variables alone. It runs in this process, which has
 * already loaded Google's clients.
 */
export async function commandOutput(
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
): Promise<string[]> {
  const lines: string[] = [];
  await runCli(args, { ...longProbe, ...variables }, (line) => void lines.push(line));
  return lines;
}
