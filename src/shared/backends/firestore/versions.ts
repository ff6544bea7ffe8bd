import type { Firestore, Timestamp, WriteBatch } from '@google-cloud/firestore';
import type { Version } from '../../core/ports.ts';
import { commitOnce, sampleTimestampOf } from './internals.ts';

export const versionOf = (updateTime: Timestamp): Version =>
  `${updateTime.seconds}.${updateTime.nanoseconds}`;

export function instantIn(version: Version, Instant: typeof Timestamp): Timestamp {
  const [seconds = '0', nanoseconds = '0'] = version.split('.');
  return new Instant(Number(seconds), Number(nanoseconds));
}

/**
 * Each client's own `Timestamp` class, which its preconditions need. It is taken from a timestamp
 * that the client returns.
 */
const instants = new WeakMap<Firestore, typeof Timestamp>();

/** The version of a write. Also remembers the client's `Timestamp` class for `unchangedSince`. */
export function versionSeen(db: Firestore, updateTime: Timestamp): Version {
  instants.set(db, updateTime.constructor as typeof Timestamp);
  return versionOf(updateTime);
}

/** The precondition that a document still has the given version. */
export const unchangedSince = (db: Firestore, version: Version) => ({
  lastUpdateTime: instantIn(
    version,
    (isInstantKnown(db) && instants.get(db)) || Reflect.get(db.constructor, 'Timestamp'),
  ),
});

/**
 * Commits, and returns the version of each write.
 * @param db the client, if `unchangedSince` is to accept the versions
 */
export async function committed(batch: WriteBatch, db?: Firestore): Promise<Version[]> {
  const versions = !db || isInstantKnown(db) ? await commitOnce(batch) : undefined;
  return (
    versions ??
    (await batch.commit()).map(({ writeTime }) =>
      db ? versionSeen(db, writeTime) : versionOf(writeTime),
    )
  );
}

/** Whether `unchangedSince` can take a version that was not read from a `Timestamp`. */
export function isInstantKnown(db: Firestore): boolean {
  const sample = instants.has(db) ? undefined : sampleTimestampOf(db);
  if (sample) versionSeen(db, sample);
  return instants.has(db);
}
