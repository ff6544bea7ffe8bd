import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CloudAdmin } from '../../shared/google/admin.ts';
import type { Store } from '../../shared/store/store.ts';
import { type Asking, told } from './ask.ts';
import { unenforced } from './decide-fields.ts';
import type { Scope } from './decide-scope.ts';
import type { Fields, Index } from './facts.ts';

type Definitions = {
  readonly indexes: readonly {
    readonly collectionGroup: string;
    readonly fields: readonly { readonly fieldPath: string }[];
  }[];
  readonly fieldOverrides: readonly {
    readonly collectionGroup: string;
    readonly fieldPath: string;
    readonly ttl?: boolean;
    readonly indexes: readonly { readonly order: string }[];
  }[];
};

function shipped({ folder }: Asking, { collections }: Scope): Definitions {
  const { indexes, fieldOverrides }: Definitions = JSON.parse(
    readFileSync(join(folder, 'terraform/firestore.indexes.json'), 'utf8'),
  );
  const isNeeded = ({ collectionGroup }: { readonly collectionGroup: string }) =>
    collections === 'all' || collections.includes(collectionGroup);
  return { indexes: indexes.filter(isNeeded), fieldOverrides: fieldOverrides.filter(isNeeded) };
}

/** Whether the composite indexes that Terraform creates exist. */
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
      isThere: await told(place, exists),
    })),
  );
}

/** The TTL policies and index exemptions that Terraform creates, and those that exist. */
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
    // Only an emulator that enforces nothing serves these queries without an index.
    const count = await told(place, admin.countCompositeIndexes);
    if ('value' in count && count.value === 0) return { wanted, found: { unchecked: unenforced } };
  }
  // A strict emulator has the shipped settings under every prefix, so it cannot list them all.
  const collections =
    place.emulators.firestore && place.prefix
      ? new Set(wanted.map(({ collection }) => collection))
      : ['-'];
  return {
    wanted,
    found: await told(place, async () =>
      (await Promise.all([...collections].map(admin.fields))).flat(),
    ),
  };
}
