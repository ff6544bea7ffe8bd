import type { CloudAdmin } from '../../shared/backends/google/admin.ts';
import { groupsToList } from '../../shared/backends/google/firestore-admin.ts';
import type { Store } from '../../shared/backends/store/store.ts';
import { type IndexFile, readIndexFile } from '../command-line/index-file.ts';
import { type Asking, told } from './ask.ts';
import { unenforced } from './decide-indexes.ts';
import type { Scope } from './decide-scope.ts';
import type { Fields, Index } from './facts.ts';

function shipped({ folder }: Asking, { collections }: Scope): IndexFile {
  const { indexes, fieldOverrides } = readIndexFile(folder);
  const isNeeded = ({ collectionGroup }: { readonly collectionGroup: string }) =>
    collections === 'all' || collections.includes(collectionGroup);
  return { indexes: indexes.filter(isNeeded), fieldOverrides: fieldOverrides.filter(isNeeded) };
}

/** Whether the toolkit's composite indexes exist. */
export async function indexesOf(
  { inspect }: Store<unknown>,
  place: Asking,
  scope: Scope,
): Promise<readonly Index[]> {
  const checks = inspect.indexChecks(
    shipped(place, scope).indexes.map(({ collectionGroup, fields }) => ({
      table: collectionGroup,
      fields: fields.map(({ fieldPath }) => fieldPath),
    })),
  );
  return await Promise.all(
    checks.map(async ({ table, fields, exists }) => ({
      collection: table,
      fields,
      isThere: await told(place, exists, [], 'datastore.viewer'),
    })),
  );
}

/** The TTL policies and index exemptions that the toolkit needs, and those that exist. */
export async function fieldsOf(
  admin: CloudAdmin,
  indexes: readonly Index[],
  place: Asking,
  scope: Scope,
): Promise<Fields> {
  const wanted = shipped(place, scope).fieldOverrides.map(
    ({ collectionGroup, fieldPath, ttl = false, indexes }) => ({
      collection: `${place.prefix}${collectionGroup}`,
      field: fieldPath,
      hasTtl: ttl,
      orders: indexes.map(({ order }) => order),
    }),
  );
  if (
    place.emulators.firestore !== undefined &&
    indexes.every(({ isThere }) => 'value' in isThere && isThere.value)
  ) {
    // If the queries succeeded although no index is listed, the emulator does not enforce indexes.
    const listed = await told(place, admin.firestore.indexes);
    if ('value' in listed && listed.value.length === 0)
      return { wanted, found: { unchecked: unenforced } };
  }
  const collections = wanted.map(({ collection }) => collection);
  const groups = groupsToList(collections, place.prefix, place.emulators.firestore !== undefined);
  return { wanted, found: await told(place, () => admin.fields(groups), [], 'datastore.viewer') };
}
