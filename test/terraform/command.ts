import { runCli } from '../../src/cli/program.ts';
import { longProbe } from '../support/data/long-probe.ts';

/** Runs a command in this process, which has already loaded Google's clients. */
export async function runInProcess(
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
): Promise<readonly [code: number, stdout: string]> {
  const lines: string[] = [];
  const code = await runCli(args, { ...longProbe, ...variables }, (line) => void lines.push(line));
  return [code, lines.join('\n')];
}
