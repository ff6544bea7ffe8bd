import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { onExit } from '../../../tools/scripts/servers/on-exit.ts';

export type NodeProgram = {
  /** The arguments of `node`: a script, and its own arguments. */
  readonly args: readonly string[];
  /**
   * The child's environment. From the test's process, the child inherits only PATH and
   * NODE_COMPILE_CACHE.
   */
  readonly env: Readonly<Record<string, string>>;
  readonly cwd?: string | undefined;
};

export type NodeProcess = {
  readonly child: ChildProcess;
  /** Resolves once the process has ended and all its output is read. */
  readonly ended: Promise<{ readonly code: number | null; readonly signal: NodeJS.Signals | null }>;
};

/** Starts Node, and hands over each line of its stdout and stderr. */
export function startNode(
  { args, env, cwd }: NodeProgram,
  onLine: (line: string) => void,
): NodeProcess {
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const child = spawn(process.execPath, args, { cwd, env: { PATH, NODE_COMPILE_CACHE, ...env } });
  const cancelKill = onExit(() => child.kill('SIGKILL'));
  child.on('error', (error) => onLine(error.message));
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', onLine);
  const ended: NodeProcess['ended'] = new Promise((resolve) =>
    child.once('close', (code, signal) => {
      cancelKill();
      resolve({ code, signal });
    }),
  );
  return { child, ended };
}
