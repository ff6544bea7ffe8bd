import { inject } from 'vitest';
import { endNotRun } from './not-run.ts';

/**
 * With `EMULATORS=official`, tests run against Google's emulators unless they need fault injection,
 * manual time or inspection.
 */
export const isOfficial = process.env.EMULATORS === 'official';

/** Features of the embedded emulator that Google's emulators lack. */
export type Lacking = 'faults' | 'manual time' | 'inspection';

/** The address of Google's Firestore emulator, which `EMULATORS=official` requires. */
export function officialFirestore(): string {
  const address = inject('googleFirestore');
  if (!address)
    throw new Error('EMULATORS is official, and Google’s Firestore emulator is not installed');
  return address;
}

/** Skips the current test because Google's emulators lack a feature. */
export const notRun = (lacking: Lacking): never => endNotRun(`needs ${lacking}`);
