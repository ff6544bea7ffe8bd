import { parseArgs } from 'node:util';
import type { Stage } from '../../../terraform/hooks/stage.ts';
import type { StandIn } from '../stand-ins.ts';
import type { Commands } from './command.ts';
import { firestoreCommands } from './firestore.ts';
import { inventoryCommands } from './inventory.ts';
import { pubsubCommands } from './pubsub.ts';
import { queueCommands } from './queues.ts';

const prerequisites = ({ cloud }: Stage, project: string): Commands => ({
  'services enable': {
    run({ names }) {
      for (const service of names) cloud.addOutside('google_project_service', { project, service });
    },
  },
  // This command has no effect, because the emulator has no service agents.
  'beta services identity create': {
    flags: ['service='],
    run: (args) => void args.required('service'),
  },
});

/**
 * Stands in for `gcloud`, and acts on one project of the emulator. An unknown command, flag or
 * project is an error, so no step of a page is ignored.
 */
export function gcloudOn(stage: Stage, projectId: string, hosting: Commands): StandIn {
  const commands = Object.entries({
    ...prerequisites(stage, projectId),
    ...pubsubCommands(stage),
    ...queueCommands(stage),
    ...firestoreCommands(),
    ...inventoryCommands(stage, projectId),
    ...hosting,
  });
  return (words, env, input = '') => {
    const line = words.join(' ');
    if (/^auth (application-default )?login$/.test(line)) return;
    const found = commands.find(([name]) => `${line} `.startsWith(`${name} `));
    if (!found) throw new Error(`Unknown command "${line}". Add it in ${import.meta.dirname}.`);
    const [name, { api, flags = [], run }] = found;
    const args = parse(words.slice(name.split(' ').length), [...flags, 'project=']);
    const project = name.startsWith('projects ')
      ? args.name
      : (args.optional('project') ?? env.CLOUDSDK_CORE_PROJECT);
    if (project !== projectId)
      throw new Error(`The project is ${project ?? 'not set'}, but must be ${projectId}.`);
    if (api && !stage.cloud.find('google_project_service', `${project}/${api}.googleapis.com`))
      throw new Error(
        `PERMISSION_DENIED: ${api}.googleapis.com is not enabled (SERVICE_DISABLED).`,
      );
    return run({ ...args, project: `projects/${project}`, folder: String(env.PWD), input });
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
    names: positionals,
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
