import { type Deployable, deployedIn, ordersStreams } from './deployables.ts';
import { type Fields, type Rule, textOf, type World } from './world.ts';

/** The parts of `firestore.indexes.json` that Terraform deploys. */
export type Definitions = {
  readonly indexes: readonly {
    readonly collectionGroup: string;
    readonly fields: readonly { readonly fieldPath: string; readonly order: string }[];
  }[];
  readonly fieldOverrides: readonly {
    readonly collectionGroup: string;
    readonly fieldPath: string;
    readonly ttl?: boolean;
  }[];
};

const signature = (
  collection: string,
  fields: readonly (readonly [path: string, order: string])[],
): string => `${collection}: ${fields.map(([path, order]) => `${path} ${order}`).join(', ')}`;

const ofDelays = ['ptk-delays', 'ptk-payloads', 'ptk-lateness', 'ptk-dead-letters', 'ptk-services'];
/** The collections in which each deployable writes records that a Firestore TTL must delete. */
const ttlCollections: Readonly<Record<Deployable, readonly string[]>> = {
  dedup: ['ptk-dedup', 'ptk-duplicates', 'ptk-services', 'ptk-dead-letters', 'ptk-payloads'],
  route: ['ptk-dedup', 'ptk-duplicates', 'ptk-outbox', 'ptk-services'],
  fifo: ['ptk-dedup', 'ptk-duplicates', 'ptk-outbox', 'ptk-services'],
  delay: ofDelays,
  appengine: ofDelays,
  release: ofDelays,
};

/**
 * Reports the collections that lack a TTL in `firestore.indexes.json`, whichever features a
 * deployment uses.
 */
export const endlessIn = ({ fieldOverrides }: Definitions): readonly string[] =>
  [...new Set(Object.values(ttlCollections).flat())]
    .filter(
      (collection) =>
        !fieldOverrides.some(({ collectionGroup, ttl }) => collectionGroup === collection && ttl),
    )
    .map((collection) => `no field of ${collection} has a TTL`);

/**
 * Whether the deployment needs Firestore's composite indexes, which is so if it has a route or the
 * `fifo` function.
 */
const needIndexes = (world: World): boolean => deployedIn(world).some(ordersStreams);

/**
 * Rules about the indexes of a database that this deployment uses; `definitions` says which the
 * queries need.
 */
export const indexRules = (definitions: Definitions): readonly Rule[] => [
  {
    name: 'the composite indexes are those that the queries need',
    findings: (world) => {
      if (world.there('google_firestore_database').length === 0 || !needIndexes(world)) return [];
      const prefix = deployedIn(world)[0]?.environment.COLLECTION_PREFIX ?? '';
      const needed = definitions.indexes.map(({ collectionGroup, fields }) =>
        signature(
          prefix + collectionGroup,
          fields.map(({ fieldPath, order }) => [fieldPath, order]),
        ),
      );
      const deployed = world.all('google_firestore_index').map(({ values }) => {
        const fields = ((values.fields ?? []) as readonly Fields[]).filter(
          ({ field_path }) => field_path !== '__name__',
        );
        return signature(
          textOf(values.collection),
          fields.map(({ field_path, order }) => [textOf(field_path), textOf(order)]),
        );
      });
      return [
        ...needed
          .filter((index) => !deployed.includes(index))
          .map((index) => `no google_firestore_index for ${index}`),
        ...deployed
          .filter((index) => !needed.includes(index))
          .map((index) => `no query needs the google_firestore_index for ${index}`),
      ];
    },
  },
  {
    name: 'every collection whose records end has a TTL policy',
    findings: (world) => {
      if (world.there('google_firestore_database').length === 0) return [];
      const ending = world
        .all('google_firestore_field')
        .filter(({ values }) => Array.isArray(values.ttl_config) && values.ttl_config.length > 0);
      const collections = deployedIn(world).flatMap(({ kind, environment }) =>
        ttlCollections[kind].map(
          (collection) => `${environment.COLLECTION_PREFIX ?? ''}${collection}`,
        ),
      );
      return [...new Set(collections)]
        .filter((collection) => !ending.some(({ values }) => values.collection === collection))
        .map((collection) => `no google_firestore_field with ttl_config for ${collection}`);
    },
  },
];
