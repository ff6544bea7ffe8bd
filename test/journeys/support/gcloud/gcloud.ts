import { parseArgs } from 'node:util';
import type { Stage } from '../../../terraform/hooks/stage.ts';
import type { StandIn } from '../stand-ins.ts';
import type { Commands } from './command.ts';
import { firestoreCommands } from './firestore.ts';
import { grantCommands } from './grants.ts';
import { pubsubCommands } from './pubsub.ts';
import { queueCommands } from './queues.ts';

/** These commands have no effect, because the emulator has no APIs to enable and no agents. */
const prerequisites: Commands = {
  'services enable': { run() {} },
  'beta services identity create': {
    flags: ['service='],
    run: (args) => void args.required('service'),
  },
};

/**
 * Stands in for `gcloud`, and acts on one project of the emulator. An unknown command, flag or
 * project is an error, so no step of a page is ignored.
 */
export function gcloudOn(stage: Stage, projectId: string): StandIn {
  const commands = Object.entries({
    ...prerequisites,
    ...pubsubCommands(stage),
    ...queueCommands(stage),
    ...firestoreCommands(stage),
    ...grantCommands(stage),
  });
  return (words, env) => {
    const line = words.join(' ');
    if (line === 'auth application-default login') return;
    const found = commands.find(([name]) => `${line} `.startsWith(`${name} `));
    if (!found) throw new Error(`Unknown command "${line}". Add it in ${import.meta.dirname}.`);
    const [name, { flags = [], run }] = found;
    const args = parse(words.slice(name.split(' ').length), [...flags, 'project=']);
    const project = name.startsWith('projects ')
      ? args.name
      : (args.optional('project') ?? env.CLOUDSDK_CORE_PROJECT);
    if (project !== projectId)
      throw new Error(`The project is ${project ?? 'not set'}, but must be ${projectId}.`);
    return run({ ...args, project: `projects/${project}` });
  };
}

function parse(args: string[], flags: readonly string[]) {
  const options = Object.fromEntries(
    flags.map((flag) => [
      flag.replace('=', ''),
      { type: flag.endsWith('=') ? 'string' : 'boolean', multiple: true } as const,
    ]),
  );
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  const repeated = (flag: string) => [values[flag] ?? []].flat().map(String);
  const optional = (flag: string) => repeated(flag).at(-1);
  return {
    name: positionals[0] ?? '',
    has: (flag: string) => flag in values,
    optional,
    repeated,
    required(flag: string) {
      const value = optional(flag);
      // A word in capitals, such as LOCATION, is a placeholder for the user to fill in.
      if (!value || /^[A-Z]+$/.test(value)) throw new Error(`--${flag} needs a value.`);
      return value;
    },
  };
}
