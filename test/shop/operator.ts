import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Shop } from '../../examples/shop/local/shop.ts';
import type { Finding } from '../../src/cli/doctor/facts.ts';
import { confirmed } from '../support/data/confirmed.ts';
import { until } from '../support/time/until.ts';
import type { Project } from './packages.ts';

export type ServiceName = keyof Shop['environments'];

const timePattern = /\d{4}-\d\d-\d\dT[\d:.]+Z/;

/**
 * Simulates the person on call, who has a shell in the project. They may run only commands that
 * `doctor` has printed or that docs/recovery.md gives, and only one command per incident.
 */
export function createOperator(
  environments: Shop['environments'],
  { folder, cli }: Project,
  say: (text: string) => void,
) {
  const printed = new Set<string>();
  const commands = new Map<string, string>();
  const backupPage = readFileSync(
    join(folder, 'node_modules/pubsub-toolkit/docs/recovery.md'),
    'utf8',
  );
  const restoreSteps = /^## Restore a backup\n.*/ms.exec(backupPage)?.[0] ?? '';
  const ofBackupPage = restoreSteps.match(/npx pubsub-toolkit [^`#\n]*[^`#\s]/g) ?? [];

  const execute = (service: ServiceName, file: string, args: readonly string[]) =>
    new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
      const { HOME, NODE_COMPILE_CACHE } = process.env;
      const PATH = `${dirname(process.execPath)}:${process.env.PATH}`;
      const npm = { npm_config_offline: 'true', npm_config_update_notifier: 'false' };
      const env = { PATH, HOME, NODE_COMPILE_CACHE, ...npm, ...environments[service] };
      execFile(file, args, { cwd: folder, env, maxBuffer: 64e6 }, (error, stdout, stderr) =>
        resolve({ code: error ? (error.code ?? error.signal) : 0, stdout, stderr }),
      );
    });

  /**
   * Runs any shell command, without the limits of `recover`. Only the deliberate damage in
   * `controls.ts` may call this directly.
   */
  async function shell(service: ServiceName, command: string): Promise<string> {
    say(`${service} $ ${command}`);
    const { code, stdout, stderr } = await execute(service, 'sh', ['-c', command]);
    if (code !== 0) throw new Error(`${command} ended with ${code}:\n${stdout}${stderr}`);
    return stdout;
  }

  /** The errors and warnings of `doctor`, which changes nothing. */
  async function doctor(service: ServiceName): Promise<Finding[]> {
    const { code, stdout, stderr } = await execute(service, process.execPath, [
      cli,
      'doctor',
      '--json',
    ]);
    if (code !== 0 && code !== 1) throw new Error(`doctor ended with ${code}:\n${stdout}${stderr}`);
    const { findings, notes = [] } = JSON.parse(stdout).doctor;
    const all: Finding[] = [...findings, ...notes];
    for (const { command, otherCommands = [] } of all)
      for (const one of [command, ...otherCommands.map((other) => other.command)])
        printed.add(`${service} ${one}`);
    return all;
  }

  return {
    shell,
    doctor,
    commandCount: () => commands.size,

    /** Runs `doctor` until `pick` finds something in its findings. */
    async diagnose<T>(
      service: ServiceName,
      what: string,
      pick: (findings: readonly Finding[]) => T | undefined,
    ): Promise<T> {
      let [findings, found]: [Finding[], T | undefined] = [[], undefined];
      const isFound = async () => {
        findings = await doctor(service);
        found = pick(findings);
        return found !== undefined;
      };
      await until(`doctor reports ${what}`, isFound, 180_000, 3_000).catch((error: Error) => {
        throw new Error(`${error.message}; it reports ${JSON.stringify(findings, null, 2)}`);
      });
      return found as T;
    },

    /** The `restored` command from docs/recovery.md, with `seekTo` as the time to seek to. */
    restoredCommand(seekTo: Date): string {
      const command = ofBackupPage.find(
        (one) => one.includes(' restored') && timePattern.test(one),
      );
      if (!command) throw new Error('docs/recovery.md has no restored command with a time');
      return command.replace(timePattern, seekTo.toISOString());
    },

    /**
     * Runs the one command that should end an incident.
     * @throws Error if the incident already had a command, or if neither `doctor` nor
     *   docs/recovery.md gives this command
     */
    async recover(incident: string, service: ServiceName, command: string): Promise<string> {
      const withoutTime = (text: string) => text.replace(timePattern, '');
      const isKnown =
        printed.has(`${service} ${command}`) ||
        ofBackupPage.some((one) => withoutTime(one) === withoutTime(command));
      if (!isKnown) throw new Error(`neither doctor nor the backup page gives: ${command}`);
      if (commands.has(incident))
        throw new Error(
          `${incident} needs a second command after ${commands.get(incident)}: ${command}`,
        );
      commands.set(incident, command);
      return shell(service, confirmed(command));
    },
  };
}
