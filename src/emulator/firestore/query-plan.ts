import type { Operand } from './filters.ts';
import type { FieldPath } from './paths.ts';
import type { TextEquality } from './text-index.ts';
import type { StoredDocument, Value } from './values.ts';

/**
 * What a query searches: one collection of the parent, or all descendant collections with that id.
 * An empty id matches any collection.
 */
export type Scope = {
  readonly parent: string;
  readonly collectionId: string;
  readonly allDescendants: boolean;
};

export type Order = {
  readonly fieldPath: string;
  readonly operand: Operand;
  readonly descending: boolean;
};

/** A document with its sort keys. */
export type Row = {
  readonly document: StoredDocument;
  readonly keys: readonly Value[];
  readonly distance?: number;
};

export type QueryPlan = {
  readonly scope: Scope;
  readonly equalities: readonly TextEquality[];
  /** The query's sort orders, then those that Firestore adds. The last is by document name. */
  readonly orders: readonly Order[];
  /**
   * The document with its sort keys, whether or not it matches the query; undefined if it lacks a
   * sort field.
   */
  sortable(document: StoredDocument): Row | undefined;
  /**
   * The document as a row of the result, before offset and limit; undefined if it does not match.
   */
  rowOf(document: StoredDocument): Row | undefined;
  compare(left: Row, right: Row): number;
  /**
   * Whether a document sorts before, within or behind the range that the query's cursors and
   * filters allow. Only documents within the range can be in the result.
   */
  position(document: StoredDocument): 'before' | 'within' | 'behind';
  readonly offset: number;
  readonly limit: number;
  /** The fields to return; all fields when absent. */
  readonly select: readonly FieldPath[] | undefined;
  /**
   * Set for a nearest-neighbour query. `searched` is the query that selects the candidate
   * documents.
   */
  readonly vector?: {
    readonly fieldPath: string;
    readonly dimension: number;
    readonly searched: QueryPlan;
  };
};
