import { parseArgs } from 'node:util';
import { Refusal } from './decide-project.ts';

export type Options = {
  readonly projectId: string;
  readonly region: string;
  readonly isConfirmed: boolean;
  /** The longest wait for messages. */
  readonly waitMs: number;
  /** The pause before each repeated attempt. */
  readonly pauseMs: number;
};

const usage = 'Usage: npm run verify:cloud -- --project ID [--region REGION] [--yes]';

export const help = `${usage}

Deploys the toolkit to a Google Cloud project, checks the deployment, and removes it.
The command asks before it changes anything. See tools/verify-cloud/README.md.`;

export const asksForHelp = (args: readonly string[]): boolean =>
  args.includes('--help') || args.includes('-h');

/** Google allows 7 minutes or more for a grant, and Pub/Sub's back-off has grown by then. */
const defaultWaitSeconds = 1_200;

function flagsOf(args: readonly string[]) {
  const options = {
    project: { type: 'string', default: '' },
    region: { type: 'string', default: 'europe-west1' },
    yes: { type: 'boolean', default: false },
  } as const;
  try {
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    throw new Refusal(`${Object(error).message}\n${usage}`);
  }
}

/** The project never comes from the environment or from gcloud's configuration. @throws Refusal */
export function optionsOf(args: readonly string[], shell: NodeJS.ProcessEnv): Options {
  const { project, region, yes } = flagsOf(args);
  if (!/^[a-z][a-z0-9-]{4,28}[a-z0-9]$/.test(project))
    throw new Refusal(`--project must be the id of a project.\n${usage}`);
  if (!/^[a-z]+-[a-z]+\d+$/.test(region))
    throw new Refusal(`--region must be a region, such as europe-west1.\n${usage}`);
  const waitSeconds = shell.VERIFY_WAIT_SECONDS || String(defaultWaitSeconds);
  if (!/^[1-9]\d{0,4}$/.test(waitSeconds))
    throw new Refusal('VERIFY_WAIT_SECONDS must be a whole number from 1 to 99999.');
  const waitMs = Number(waitSeconds) * 1_000;
  return { projectId: project, region, isConfirmed: yes, waitMs, pauseMs: waitMs / 20 };
}
