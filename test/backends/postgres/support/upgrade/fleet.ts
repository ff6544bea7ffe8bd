import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { builtPackage, type Version } from '../../../../support/processes/built-versions.ts';
import { startNode } from '../../../../support/processes/node-process.ts';
import { searchSize } from '../../../../support/runner/seed.ts';
import { until } from '../../../../support/time/until.ts';
import type { Command, Plan, Report } from './plan.ts';

type Variables = Readonly<Record<string, string>>;

const pauseMs = searchSize({ usual: 1_000, search: 150 });

export const buildOf = (version: Version) => join(builtPackage(version), 'dist/src');

/** Starts a command of a version. `lines` collects its output. */
export function startCommand(version: Version, command: string, env: Variables) {
  const lines: string[] = [];
  const args = [join(buildOf(version), 'cli/main.js'), ...command.split(' ')];
  const { child, ended } = startNode({ args, env }, (line) => void lines.push(line));
  onTestFinished(() => void child.kill('SIGKILL'));
  const done = ended.then(({ code }) => {
    if (code !== 0) throw new Error(`${command} ended with ${code}: ${lines.join('\n')}`);
  });
  done.catch(() => {});
  return { lines, done };
}

export type Worker = {
  readonly name: string;
  readonly version: Version;
  /** Resolves once the worker has carried out the command. */
  tell(command: Command): Promise<void>;
  /** Shuts the worker down as a deployment does, and resolves once it has ended. */
  stop(): Promise<void>;
};

/** @returns a function that starts a worker process, and resolves once it has subscribed */
export function workersOn(
  url: string,
  env: Variables,
  onReport: (report: Report, from: Worker) => void,
) {
  let count = 0;
  return async (version: Version): Promise<Worker> => {
    const name = `${version} #${++count}`;
    const plan: Plan = { name, build: buildOf(version), url, pauseMs };
    const args = [join(import.meta.dirname, 'worker.ts'), JSON.stringify(plan)];
    const output: string[] = [];
    let unanswered = 1;
    const { child, ended } = startNode({ args, env }, (line) => {
      if (!line.startsWith('{"said"')) return void output.push(line);
      const report: Report = JSON.parse(line);
      if (report.said === 'done') unanswered--;
      else onReport(report, worker);
    });
    onTestFinished(() => {
      child.kill('SIGKILL');
      if (output.length > 0) console.log(`${name}: ${output.join('\n')}`);
    });
    const failure = () => new Error(`${name} has ended: ${output.join('\n')}`);
    const answered = () =>
      until(`${name} answers`, () => {
        if (child.exitCode !== null) throw failure();
        return unanswered === 0;
      });
    const worker: Worker = {
      name,
      version,
      tell(command) {
        unanswered++;
        child.stdin?.write(`${command}\n`);
        return answered();
      },
      async stop() {
        child.stdin?.end();
        if ((await ended).code !== 0) throw failure();
      },
    };
    await answered();
    return worker;
  };
}
