import type { Part } from '../core/paging.ts';
import type { Database } from './database.ts';
import type { Databases } from './databases.ts';
import { everythingIn } from './listing.ts';
import {
  checkDocument,
  checkParent,
  databaseOf,
  idOf,
  idsBelow,
  parentOf,
  rootOf,
} from './paths.ts';
import { type PlainFields, plainFields } from './plain.ts';
import { planQuery, runQuery } from './query.ts';
import { documentBytes } from './storable.ts';
import { compareNames } from './text-order.ts';
import { collectionIdOf } from './usage.ts';
import { referenceOf } from './values.ts';

/**
 * Lets tests read the stored state. A path is a full name starting with `projects/`, or a path such
 * as `orders/7` if only one database has documents.
 */
export type Inspection = {
  document(path: string): PlainFields | undefined;
  /**
   * A collection's documents, keyed and ordered by id. `part` selects a page that starts after an
   * id.
   */
  collection(path: string, part?: Part<string>): Readonly<Record<string, PlainFields>>;
  /** The full names of a document's subcollections, or of every database's root collections. */
  collections(document?: string): readonly string[];
  documentCount(): number;
  /**
   * The size of the documents by collection id, calculated as in production, without index entries.
   */
  storedBytes(): Readonly<Record<string, number>>;
  /** Transactions that have neither ended nor expired. */
  liveTransactions(): number;
  /** How many commits wait for a lock. In production mode, waiting reads count too. */
  waitingCommits(): number;
};

export function createInspection({ known }: Databases): Inspection {
  const total = (count: (database: Database) => number) =>
    [...known().values()].reduce((sum, database) => sum + count(database), 0);
  /** Expands a short path to a full name. */
  const nameOf = (path: string): string => {
    if (path.startsWith('projects/')) return path;
    const filled = [...known()]
      .filter(([, { documents }]) => documents.count() > 0)
      .map(([name]) => name);
    if (filled.length > 1)
      throw new Error(`"${path}" may be in any of ${filled.join(', ')}: use its full name`);
    return `${rootOf(filled[0] ?? 'projects/none/databases/none')}/${path}`;
  };
  return {
    document(path) {
      const name = nameOf(path);
      checkDocument(databaseOf(name), name);
      const found = known().get(databaseOf(name))?.documents.get(name);
      return found && plainFields(found.fields);
    },
    collection(path, { after, limit } = {}) {
      const name = nameOf(path);
      checkDocument(databaseOf(name), `${name}/any`);
      const plan = planQuery(parentOf(name), {
        ...everythingIn(idOf(name)),
        startAt:
          after === undefined ? null : { values: [referenceOf(`${name}/${after}`)], before: false },
        limit: limit === undefined ? null : { value: limit },
      });
      const database = known().get(databaseOf(name));
      const rows = database ? runQuery(plan, database.documents).rows : [];
      return Object.fromEntries(
        rows.map(({ document }) => [idOf(document.name), plainFields(document.fields)]),
      );
    },
    collections(path) {
      const parents = path === undefined ? [...known().keys()].map(rootOf) : [nameOf(path)];
      return parents.flatMap((parent) => {
        checkParent(databaseOf(parent), parent);
        const ids = idsBelow(
          parent,
          known().get(databaseOf(parent))?.documents.collectionsBelow(parent) ?? [],
        );
        return ids.sort(compareNames).map((id) => `${parent}/${id}`);
      });
    },
    documentCount: () => total(({ documents }) => documents.count()),
    storedBytes() {
      const bytes = new Map<string, number>();
      for (const { documents } of known().values())
        for (const { name, fields } of documents.all()) {
          const id = collectionIdOf(name);
          bytes.set(id, (bytes.get(id) ?? 0) + documentBytes(name, fields));
        }
      return Object.fromEntries(bytes);
    },
    liveTransactions: () => total(({ liveTransactions }) => liveTransactions()),
    waitingCommits: () => total(({ waiting }) => waiting()),
  };
}
