import { clientFollowing, type Settings } from '../shared/backends/firestore/client.ts';
import { trimAndUnquote } from '../shared/core/options.ts';

/**
 * Creates a Firestore client with `firestoreSettings` that can be closed safely during an outage.
 * The caller closes it with `terminate()`.
 *
 * Without `databaseId` it follows `FIRESTORE_DATABASE`. Its calls then throw INVALID_SETTINGS if
 * `(default)` holds the toolkit's records, or a collection that the program has opened.
 *
 * @example
 * const db = firestoreClient({ projectId: 'shop' });
 */
export const firestoreClient = (own: Settings = {}) =>
  clientFollowing(trimAndUnquote(process.env.FIRESTORE_DATABASE ?? ''), own);
