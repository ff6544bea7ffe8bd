import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Environment } from '../../shared/core/options.ts';
import { UsageError } from './failure.ts';

/** A file in the data folder with the addresses of the emulator that uses the folder. */
export const addressFile = 'env.json';

/** @throws UsageError */
export const portsOf = (
  flags: Readonly<Record<`${'pubsub' | 'firestore' | 'tasks'}-port`, string>>,
) => ({
  pubsub: whole('--pubsub-port', flags['pubsub-port'], 65_535),
  firestore: whole('--firestore-port', flags['firestore-port'], 65_535),
  tasks: whole('--tasks-port', flags['tasks-port'], 65_535),
});

/**
 * Saves the emulator's variables in its data folder, where `emulator env --data-dir` reads them.
 */
export const saveVariables = (dataDir: string, variables: Environment): void =>
  writeFileSync(join(dataDir, addressFile), JSON.stringify(variables));

export function whole(flag: string, text: string, most: number): number {
  const number = Number(text);
  if (!/^\d+$/.test(text.trim()) || number > most)
    throw new UsageError(`${flag} is "${text}"; it must be a whole number from 0 to ${most}`);
  return number;
}
