import { styleText } from 'node:util';
import { ToolkitError } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { bare } from '../../shared/core/options.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { ownPackage } from '../command-line/package-folder.ts';
import { type Diagnosis, diagnose } from './decide.ts';
import { gatherFacts } from './gather.ts';
import { soundSettings } from './sound-settings.ts';

/**
 * Checks the toolkit's settings and cloud resources, and prints each finding with the command that fixes it.
 * @returns the exit code: 1 if there is a finding
 */
export async function runDoctor(
  { flags: { subscription, consumer, json } }: Invocation<'doctor'>,
  environment: Environment,
  print: (line: string) => void,
  say: (step: string) => void,
): Promise<number> {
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
