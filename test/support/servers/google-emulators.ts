import type { TestProject } from 'vitest/node';
import {
  findGoogleEmulators,
  type GoogleService,
  type RunningGoogleEmulator,
  startGoogleEmulator,
} from '../../../tools/scripts/servers/google-emulators.ts';

declare module 'vitest' {
  interface ProvidedContext {
    googlePubsub: string;
    googleFirestore: string;
  }
}

/** Whether this run also uses Google's emulators. `npm test` uses only the embedded emulator. */
const usesGoogleEmulators = () =>
  process.env.TEST_TIER === 'search' ||
  process.env.EMULATORS === 'official' ||
  Boolean(process.env.CONFORMANCE);

/** The running emulators, which all Vitest projects of a run share. */
const shared: Partial<Record<GoogleService, Promise<RunningGoogleEmulator>>> = {};

/**
 * Starts Google's emulators as the reference implementation, or reports that they are not
 * installed.
 */
export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  const installed = findGoogleEmulators();
  const running: RunningGoogleEmulator[] = [];
  const start = async (
    service: keyof typeof installed,
    name: 'googlePubsub' | 'googleFirestore',
  ) => {
    project.provide(name, '');
    if (!usesGoogleEmulators())
      return console.log(`Google's ${service} emulator as referee: npm run test:search asks it.`);
    const found = installed[service];
    if ('missing' in found)
      return console.log(`Google's ${service} emulator as referee: not run, ${found.missing}.`);
    shared[service] ??= startGoogleEmulator(service, found);
    const emulator = await shared[service];
    running.push(emulator);
    project.provide(name, emulator.address);
  };
  await Promise.all([start('pubsub', 'googlePubsub'), start('firestore', 'googleFirestore')]);
  return async () => {
    await Promise.all(running.map((emulator) => emulator.kill()));
  };
}
