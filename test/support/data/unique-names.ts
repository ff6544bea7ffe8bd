import { randomUUID } from 'node:crypto';

/**
 * Makes names unique across processes and test runs, because Google's emulators and a Redis given
 * by `REDIS_URL` keep what earlier tests stored.
 */
const processToken = randomUUID().slice(0, 8);
let count = 0;

/** A valid project id that no other test uses. */
export const newProjectId = (): string => `ptk-${processToken}-${++count}`;

/** A prefix for Redis keys and Firestore collections that no other test uses. */
export const newKeyPrefix = (): string => `t${processToken}-${++count}-`;
