import { Firestore, type Settings } from '@google-cloud/firestore';
import { beforeFirstRequest, withWorkarounds } from '../shared/backends/firestore/internals.ts';
import { firestoreSettings } from '../shared/backends/firestore/settings.ts';
import { codeOf, grpcCode } from '../shared/backends/google/grpc.ts';
import { invalid } from '../shared/core/errors.ts';
import { trimAndUnquote } from '../shared/core/options.ts';

const defaultId = '(default)';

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
export function firestoreClient(own: Settings = {}): Firestore {
  const named = trimAndUnquote(process.env.FIRESTORE_DATABASE ?? '');
  const databaseId = own.databaseId || named || defaultId;
  const db = withWorkarounds(new Firestore(firestoreSettings({ ...own, databaseId })));
  if (own.databaseId || databaseId === defaultId) return db;
  const opened = new Set<string | undefined>();
  const collection = db.collection.bind(db);
  db.collection = (path) => {
    opened.add(String(path).split('/')[0]);
    return collection(path);
  };
  beforeFirstRequest(db, async () => {
    const found = (await collectionsOfDefault(own)).find(
      (id) => id.includes('ptk-') || opened.has(id),
    );
    if (found)
      throw invalid(
        `FIRESTORE_DATABASE is ${databaseId}, but the database ${defaultId} has the collection ${found}, which this program may have used so far; pass databaseId: '${defaultId}' to firestoreClient to keep that data, or databaseId: '${databaseId}' to leave it`,
      );
  });
  return db;
}

/** With one of these errors, the program cannot have used the database. */
const unusable: readonly unknown[] = [
  grpcCode.notFound,
  grpcCode.permissionDenied,
  grpcCode.failedPrecondition,
];

async function collectionsOfDefault(own: Settings): Promise<string[]> {
  const db = new Firestore(firestoreSettings({ ...own, databaseId: defaultId }));
  try {
    return (await db.listCollections()).map(({ id }) => id);
  } catch (error) {
    if (unusable.includes(codeOf(error))) return [];
    throw error;
  } finally {
    await db.terminate();
  }
}
