import { createOrderIndex, type OrderIndex } from './order-index.ts';
import { idOf, parentOf } from './paths.ts';
import type { QueryPlan, Scope } from './query-plan.ts';
import { createTextIndex, type TextEquality, type TextIndex } from './text-index.ts';
import type { StoredDocument } from './values.ts';

/** What a commit does to one document. */
export type Change = {
  readonly name: string;
  readonly before: StoredDocument | undefined;
  readonly after: StoredDocument | undefined;
};

export function inScope(
  { parent, collectionId, allDescendants }: Scope,
  collection: string,
): boolean {
  if (collectionId !== '' && !allDescendants) return collection === `${parent}/${collectionId}`;
  if (collectionId !== '' && idOf(collection) !== collectionId) return false;
  return allDescendants ? collection.startsWith(`${parent}/`) : parentOf(collection) === parent;
}

/** Smaller collections get no presorted index, because sorting them is as fast as a lookup. */
const minDocumentsForOrderIndex = 1_000;
/** The most presorted indexes per collection. Each index uses memory for every document. */
const maxOrderIndexes = 20;

type Collection = {
  readonly documents: Map<string, StoredDocument>;
  readonly index: TextIndex;
  /** Presorted indexes of the documents, created on demand and keyed by a query's sort orders. */
  readonly orders: Map<string, OrderIndex>;
};

export type Documents = ReturnType<typeof createDocuments>;

/** Stores the current version of each document. */
export function createDocuments(kept: readonly StoredDocument[] = []) {
  const collections = new Map<string, Collection>();

  const inCollections = (scope: Scope): Collection[] => {
    if (scope.collectionId !== '' && !scope.allDescendants) {
      const only = collections.get(`${scope.parent}/${scope.collectionId}`);
      return only ? [only] : [];
    }
    return [...collections]
      .filter(([path]) => inScope(scope, path))
      .map(([, collection]) => collection);
  };
  const applyOne = ({ name, before, after }: Change) => {
    if (before === after) return;
    const path = parentOf(name);
    const collection = collections.getOrInsertComputed(path, emptyCollection);
    if (after) collection.documents.set(name, after);
    else collection.documents.delete(name);
    collection.index.replace(before, after);
    for (const order of collection.orders.values()) order.replace(before, after);
    if (collection.documents.size === 0) collections.delete(path);
  };

  for (const document of kept)
    applyOne({ name: document.name, before: undefined, after: document });
  return {
    get: (name: string): StoredDocument | undefined =>
      collections.get(parentOf(name))?.documents.get(name),
    /**
     * The documents of the collections that a query searches. Documents that fail the `equalities`
     * filters may or may not be included, so the caller must still filter.
     */
    *scan(scope: Scope, equalities: readonly TextEquality[] = []): Iterable<StoredDocument> {
      for (const { documents, index } of inCollections(scope))
        yield* (index.candidates(equalities) ?? documents).values();
    },
    /** The candidate documents of a query, in the query's order; `undefined` if `scan` is faster. */
    inOrder(plan: QueryPlan): Iterable<StoredDocument> | undefined {
      const [collection, ...others] = inCollections(plan.scope);
      const count = plan.offset + plan.limit;
      if (
        !collection ||
        others.length > 0 ||
        collection.documents.size < Math.max(count, minDocumentsForOrderIndex)
      )
        return undefined;
      const { documents, index, orders } = collection;
      // If few documents match, scanning those is faster than walking the presorted index.
      const matchCount = index.candidates(plan.equalities)?.size ?? documents.size;
      if (matchCount * matchCount < count * documents.size) return undefined;
      const name = JSON.stringify(
        plan.orders.map(({ fieldPath, descending }) => [fieldPath, descending]),
      );
      const order = orders.getOrInsertComputed(name, () =>
        createOrderIndex(plan, documents.values()),
      );
      const [oldest = ''] = orders.keys();
      if (orders.size > maxOrderIndexes) orders.delete(oldest);
      return order.within(plan.position);
    },
    apply(changes: Iterable<Change>): void {
      for (const change of changes) applyOne(change);
    },
    /** The full names of the non-empty collections at any depth below a path. */
    collectionsBelow: (path: string): string[] =>
      [...collections.keys()].filter((name) => name.startsWith(`${path}/`)),
    *all(): Iterable<StoredDocument> {
      for (const { documents } of collections.values()) yield* documents.values();
    },
    count: (): number =>
      collections.values().reduce((sum, { documents }) => sum + documents.size, 0),
  };
}

function emptyCollection(): Collection {
  const documents = new Map<string, StoredDocument>();
  return { documents, index: createTextIndex(documents), orders: new Map() };
}
