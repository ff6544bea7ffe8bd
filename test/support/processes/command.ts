import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { runCli } from '../../../src/cli/program.ts';
import { longProbe } from '../data/long-probe.ts';

type Variables = Readonly<Record<string, string>>;

const main = fileURLToPath(new URL('../../../dist/src/cli/main.js', import.meta.url));

/**
 * Runs the built CLI in a child process that does not inherit the test's configuration. Resolves to
 * the exit code and the output.
 */
export function runCommand(
  args: readonly string[],
  variables: Variables,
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
 * Runs a CLI command with only these environment variables. It runs in the test's process, which
 * has already loaded Google's clients.
 */
async function linesOf(args: readonly string[], variables: Variables) {
  const lines: string[] = [];
  const code = await runCli(args, { ...longProbe, ...variables }, (line) => void lines.push(line));
  return { code, lines };
}

/** Like `runCommand`, without the cost of a new process. */
export async function runInProcess(args: readonly string[], variables: Variables) {
  const { code, lines } = await linesOf(args, variables);
  return [code, lines.join('\n')] as const;
}

/** The lines that a command prints in this process. */
export const commandOutput = async (args: readonly string[], variables: Variables) =>
  (await linesOf(args, variables)).lines;

/**
 * Matches a command's standard error if it contains only the line that names the project and the
 * database.
 */
export const onlyPlace = /^project .* database .*\n?$/;
