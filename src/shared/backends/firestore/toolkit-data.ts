import type { Firestore } from '@google-cloud/firestore';

/**
 * Whether the database has any of the toolkit's collections.
 * @param collections only the collections whose names start with these texts
 */
export const hasToolkitData = async (
  db: Firestore,
  prefix: string,
  collections: readonly string[] = ['ptk-'],
): Promise<boolean> =>
  (await db.listCollections()).some(({ id }) =>
    collections.some((name) => id.startsWith(prefix + name)),
  );
