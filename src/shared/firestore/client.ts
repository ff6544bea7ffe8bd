import { Firestore, type Settings, Timestamp } from '@google-cloud/firestore';
import type { Version } from '../core/ports.ts';
import { withWorkarounds } from './internals.ts';
import { instantIn } from './records.ts';
import { firestoreSettings } from './settings.ts';

/**
 * A client with these settings, which can be closed in an outage too; the caller closes it, by `terminate()`.
 *
 * @example
 * const db = firestoreClient({ projectId: 'shop' });
 */
export const firestoreClient = (own?: Settings): Firestore => withWorkarounds(new Firestore(firestoreSettings(own)));

/** @param Instant of the client that takes it: it refuses the class of a second copy of the package as a precondition */
export function instantOf(version: Version, Instant: typeof Timestamp = Timestamp): Timestamp {
  return instantIn(version, Instant);
}
