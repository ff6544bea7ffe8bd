import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { machineVariables } from '../../package/fresh-project.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { installStandIns, type StandIn, type Variables } from './stand-ins.ts';

/**
 * Settings that a test project, database or folder contributes to a terminal. Later parts override
 * earlier ones.
 */
export type TerminalPart = {
  readonly folder?: string;
  readonly env?: Variables;
  readonly standIns?: Readonly<Record<string, StandIn>>;
};

export type Terminal = Awaited<ReturnType<typeof openTerminal>>;

function refuse(): never {
  throw new Error('This terminal has no stand-in for the program.');
}

/** Keeps the commands of a page away from the developer's own cloud tools and Postgres server. */
const defaults: TerminalPart = {
  standIns: { gcloud: refuse, firebase: refuse, 'cloud-sql-proxy': refuse },
  env: {
    ...longProbe,
    METADATA_SERVER_DETECTION: 'none',
    CHECKPOINT_DISABLE: '1',
    PGPORT: 'none',
    // Otherwise npx would download a command that is not installed.
    npm_config_yes: 'false',
    npm_config_audit: 'false',
    npm_config_fund: 'false',
    npm_config_update_notifier: 'false',
  },
};

/** Kills the script's process group when the test's process dies, which closes descriptor 3. */
const watchdog = '({ read -r _ <&3; kill -KILL 0; } &); exec 3<&-';

/** An empty folder outside the repository, which is deleted after the test. */
export function emptyFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-journey-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/**
 * Runs scripts in Bash with `-e` and `pipefail`. The working directory, functions and exported
 * variables carry over to the next script. Whatever still runs is killed after the test.
 */
export async function openTerminal(...given: readonly TerminalPart[]) {
  const parts = [defaults, ...given];
  const merged = (key: 'env' | 'standIns') => Object.assign({}, ...parts.map((part) => part[key]));
  const cwd = parts.findLast(({ folder }) => folder)?.folder ?? emptyFolder();
  const files = emptyFolder();
  await installStandIns(files, merged('standIns'));
  const env = { ...machineVariables(), ...merged('env'), TERMINAL_STATE: join(files, 'state') };
  env.PATH = [files, env.PATH].join(delimiter);
  writeFileSync(env.TERMINAL_STATE, '');
  let count = 0;

  function start(script: string, ...args: readonly string[]) {
    // A background job would keep a pipe open after the end of its script.
    const log = join(files, `${++count}.log`);
    writeFileSync(log, '');
    const text = `exec >>"$0" 2>&1; ${watchdog}; . "$TERMINAL_STATE"; set -eo pipefail\n${script}`;
    const child = spawn('bash', ['-c', text, log, ...args], {
      cwd,
      env,
      detached: true,
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
    });
    const ended = once(child, 'exit').then(([code]): number | null => code);
    onTestFinished(async () => {
      killGroup(Number(child.pid));
      await ended;
    });
    return {
      ended,
      output: () => readFileSync(log, 'utf8'),
      /** Signals every process of the script, as a terminal does, and waits for the script's end. */
      stop(signal: 'SIGINT' | 'SIGKILL') {
        process.kill(-Number(child.pid), signal);
        return ended;
      },
    };
  }

  async function attempt(script: string, ...args: readonly string[]) {
    const saveState = `trap '{ export -p; declare -f; printf "cd %q" "$PWD"; } >"$TERMINAL_STATE"' EXIT`;
    const { ended, output } = start(`${saveState}\n${script}`, ...args);
    return { code: await ended, output: output() };
  }

  async function run(script: string, ...args: readonly string[]): Promise<string> {
    const { code, output } = await attempt(script, ...args);
    if (code !== 0) throw new Error(`${script}\nexited with ${code}:\n${output}`);
    return output;
  }

  return {
    /** Returns stdout and stderr together. @throws Error with that output if the script fails */
    run,
    /** Returns the exit code and the output of a script that may fail. */
    attempt,
    /** Starts a script that keeps running, as in a second terminal. */
    start,
    /** Writes a file in the working directory. */
    save: (name: string, text: string) => run(`printf '%s\\n' "$2" >"$1"`, name, text),
  };
}

function killGroup(leader: number): void {
  try {
    process.kill(-leader, 'SIGKILL');
  } catch {
    // The signal fails if every process of the group has already ended.
  }
}
