import { parseArgs, styleText } from 'node:util';
import { ToolkitError } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { bare } from '../../shared/core/options.ts';
import { doctorFlags } from '../common/definitions.ts';
import { ownPackage } from '../common/package-folder.ts';
import { type Diagnosis, diagnose } from './decide.ts';
import { gatherFacts } from './gather.ts';
import { soundSettings } from './sound-settings.ts';

/**
 * Looks at what the toolkit runs on, and tells for each thing that is wrong the command that mends it.
 * @returns the exit code: 1 where something is wrong
 */
export async function runDoctor(
  args: string[],
  environment: Environment = process.env,
  print = console.log,
  say: (step: string) => void = () => {},
): Promise<number> {
  const { subscription, consumer, json } = parseArgs({ args, options: doctorFlags }).values;
  const sound = soundSettings({ ...environment, ...(consumer !== undefined && { CONSUMER: consumer }) });
  const subscriptions = [...subscription, bare(environment.SUBSCRIPTION ?? '')].filter((name) => name !== '');
  const asked = { sound, subscriptions: [...new Set(subscriptions)], own: ownPackage(), folder: process.cwd(), say };
  const facts = await gatherFacts(asked);
  const { pubsub, firestore } = facts.services;
  if ('unchecked' in pubsub && 'unchecked' in firestore)
    throw new ToolkitError(
      'SERVICE_UNAVAILABLE',
      `neither Pub/Sub (${pubsub.unchecked}) nor Firestore (${firestore.unchecked}) can be asked`,
    );
  const diagnosis = diagnose(facts);
  if (json) print(JSON.stringify({ doctor: diagnosis }));
  else for (const line of linesOf(diagnosis, Object.keys(facts.place.emulators).length > 0)) print(line);
  return diagnosis.findings.length > 0 ? 1 : 0;
}

const colours = { error: 'red', warning: 'yellow', 'not checked': 'gray' } as const;

/** Coloured on a terminal, and not where NO_COLOR is set. */
const coloured = (level: keyof typeof colours): string => styleText(colours[level], level, { stream: process.stdout });

function linesOf({ findings, notChecked }: Diagnosis, isLocal: boolean): string[] {
  return [
    ...findings.flatMap(({ level, what, why, command }) => [`${coloured(level)}  ${what}: ${why}`, `    ${command}`]),
    ...notChecked.flatMap(({ what, why, command }) => [
      `${coloured('not checked')}  ${what}: ${why}`,
      ...(command === undefined ? [] : [`    ${command}`]),
    ]),
    findings.length === 0 ? 'nothing is wrong' : `${findings.length} to mend, each by the command below it`,
    ...(isLocal || findings.length === 0
      ? []
      : ['What Terraform made is mended by its inputs, or the next apply undoes it; so are settings of what is deployed.']),
  ];
}
