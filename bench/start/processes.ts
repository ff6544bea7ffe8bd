import { type ChildProcess, spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { freePort } from '../../src/cli/processes.ts';
import { post } from '../../test/support/deployables.ts';
import { median } from '../measure/figures.ts';

const root = dirname(dirname(import.meta.dirname));
const framework = join(dirname(createRequire(import.meta.url).resolve('@google-cloud/functions-framework')), 'main.js');

/** What a process took from its start until it was ready. */
export type Start = { readonly ms: number; readonly cpuMs: number };

type Environment = Readonly<Record<string, string>>;

/** No compile cache and no settings of this process: as on a machine that runs the program for the first time since it booted. */
const environment = (own: Environment) => ({ PATH: process.env.PATH, HOME: process.env.HOME, METADATA_SERVER_DETECTION: 'none', ...own });

/** Prints what the process has taken so far, without loading what a console needs. */
const tell = `const { user, system } = process.cpuUsage();
process.getBuiltinModule('node:fs').writeSync(1, JSON.stringify({ ms: performance.now(), cpuMs: (user + system) / 1_000 }) + '\\n');`;

/** Runs an ES module in the repository until it calls `ready()`. */
export async function startProgram(code: string, env: Environment = {}): Promise<Start> {
  const text = `${code}\nfunction ready() {${tell} process.exit(0); }`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', text], { cwd: root, env: environment(env), stdio: outputOnly });
  return told(child);
}

export type FunctionPlan = { readonly target: string; readonly source: string; readonly env: Environment; readonly push: object };

/** Starts a function in the functions framework and pushes a message until it is taken. */
export async function startFunction({ target, source, env, push }: FunctionPlan): Promise<Start> {
  const port = await freePort();
  const onSignal = `data:text/javascript,${encodeURIComponent(`process.on('SIGUSR2', () => {${tell}});`)}`;
  const child = spawn(process.execPath, ['--import', onSignal, framework, `--target=${target}`, `--port=${port}`, `--source=${source}`], {
    cwd: root,
    env: environment({ FUNCTION_TARGET: target, ...env }),
    stdio: outputOnly,
  });
  const taken = told(child);
  try {
    await Promise.race([untilTaken(`http://127.0.0.1:${port}/`, push), taken]);
    child.kill('SIGUSR2');
    return await taken;
  } finally {
    child.kill('SIGKILL');
  }
}

const outputOnly: ['ignore', 'pipe', 'inherit'] = ['ignore', 'pipe', 'inherit'];
const askAgainMs = 5;

async function untilTaken(url: string, push: object): Promise<void> {
  while ((await post(url, push).catch(() => 0)) !== 204) await new Promise((resolve) => setTimeout(resolve, askAgainMs));
}

/** The line of `tell` among what a process prints. */
function told(child: ChildProcess): Promise<Start> {
  return new Promise((resolve, reject) => {
    let text = '';
    child.stdout?.on('data', (chunk: Buffer) => {
      text += chunk;
      const line = /^\{"ms":.*\}$/m.exec(text);
      if (line) resolve(JSON.parse(line[0]));
    });
    child.once('error', reject);
    child.once('close', (code) => reject(new Error(`a process ended with ${code} before it was ready: ${text.slice(-1_000)}`)));
  });
}

/** Starts all sides in turn, so that a noisy moment hits all, after one round that does not count; the medians. */
export async function startInTurn<Side extends string>(
  name: string,
  repeats: number,
  sides: Readonly<Record<Side, () => Promise<Start>>>,
): Promise<Readonly<Record<Side, Start>>> {
  const entries = Object.entries<() => Promise<Start>>(sides);
  const starts = new Map<string, Start[]>(entries.map(([side]) => [side, []]));
  for (let repeat = 0; repeat <= repeats; repeat++) {
    const shown: string[] = [];
    for (const [side, start] of entries) {
      const taken = await start();
      shown.push(`${side} ${taken.ms.toFixed(0)} ms, ${taken.cpuMs.toFixed(0)} of CPU`);
      if (repeat > 0) starts.get(side)?.push(taken);
    }
    if (repeat > 0) console.log(`${name} ${repeat}/${repeats}: ${shown.join('; ')}`);
  }
  const middle = (all: readonly Start[]): Start => ({ ms: median(all.map(({ ms }) => ms)), cpuMs: median(all.map(({ cpuMs }) => cpuMs)) });
  return Object.fromEntries([...starts].map(([side, all]) => [side, middle(all)])) as Record<Side, Start>;
}
