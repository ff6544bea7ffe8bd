import { type ChildProcess, spawn } from 'node:child_process';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { onExit } from './on-exit.ts';

export type Running = {
  readonly name: string;
  /** Sends SIGKILL, and resolves once the process has exited. */
  kill(): Promise<void>;
  /** Starts the same process again on the same port. */
  restart(): Promise<void>;
};

export type ProgramPlan = {
  readonly name: string;
  readonly command: string;
  readonly args: readonly string[];
  readonly cwd?: string;
  readonly env: Readonly<Record<string, string>>;
  /** Resolves once the process accepts requests. */
  readonly untilReady: (firstLine: Promise<string>) => Promise<void>;
  readonly onLine?: (line: string) => void;
};

export type ProcessPlan = Omit<ProgramPlan, 'command' | 'args'> & {
  readonly script: string;
  readonly args?: readonly string[];
};

/** Runs a script in a new process, with the current Node executable. */
export const run = ({ script, args = [], ...plan }: ProcessPlan): Promise<Running> =>
  runProgram({ ...plan, command: process.execPath, args: [script, ...args] });

const inherited = () => {
  const { PATH, HOME, NODE_COMPILE_CACHE } = process.env;
  return { PATH, HOME, NODE_COMPILE_CACHE };
};

/** Runs a program in a new process. */
export async function runProgram(plan: ProgramPlan): Promise<Running> {
  let child: ChildProcess;
  let stopping = false;
  const start = async () => {
    stopping = false;
    const started = spawn(plan.command, plan.args, {
      cwd: plan.cwd,
      env: { ...inherited(), METADATA_SERVER_DETECTION: 'none', ...plan.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    child = started;
    const cancelKill = onExit(() => started.kill('SIGKILL'));
    started.once('exit', cancelKill);
    let errors = '';
    started.stderr.on('data', (chunk: Buffer) => {
      errors = (errors + chunk.toString()).slice(-2_000);
    });
    const lines = createInterface({ input: started.stdout });
    const firstLine = new Promise<string>((resolve) => lines.once('line', resolve));
    if (plan.onLine) lines.on('line', plan.onLine);
    const died = new Promise<never>((_, reject) => {
      started.once('error', reject);
      started.once('exit', (code, signal) => {
        if (!stopping)
          reject(new Error(`${plan.name} ended with ${code ?? signal}: ${errors.trim()}`));
      });
    });
    died.catch(() => {});
    try {
      await Promise.race([plan.untilReady(firstLine), died]);
    } catch (error) {
      started.kill('SIGKILL');
      throw error;
    }
  };
  const kill = () =>
    new Promise<void>((resolve) => {
      stopping = true;
      if (child.exitCode !== null || child.signalCode !== null) return resolve();
      child.once('exit', () => resolve());
      child.kill('SIGKILL');
    });
  await start();
  return { name: plan.name, kill, restart: start };
}

/**
 * The start of the search for a free port. It depends on the process id, so that concurrent
 * processes try different ports.
 */
let nextPort = process.pid * 61;

/**
 * A free port for a server that does not accept port 0, such as the functions framework. The port
 * is below the system's ephemeral range, so no other socket gets it by chance before the server
 * listens or after the server has ended.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    // `fetch` refuses port 10080.
    const port = 10_100 + (nextPort++ % 22_000);
    if (await isFree(port)) return port;
  }
}

const isFree = (port: number) =>
  new Promise<boolean>((resolve, reject) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' ? resolve(false) : reject(error),
    );
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });

/** Polls the URL until it returns any response. */
export async function untilAnswers(url: string, timeoutMs = 60_000): Promise<void> {
  const untilMs = performance.now() + timeoutMs;
  for (;;) {
    try {
      const response = await fetch(url);
      await response.body?.cancel();
      return;
    } catch (error) {
      if (performance.now() > untilMs)
        throw new Error(`${url} gave no answer within ${timeoutMs} ms`, { cause: error });
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
}
