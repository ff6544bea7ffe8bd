import type { Operand } from './filters.ts';
import type { FieldPath } from './paths.ts';
import type { TextEquality } from './text-index.ts';
import type { StoredDocument, Value } from './values.ts';

/** Where a query looks: one collection of the parent, or all of that id below it; an empty id means any. */
export type Scope = { readonly parent: string; readonly collectionId: string; readonly allDescendants: boolean };

export type Order = { readonly fieldPath: string; readonly operand: Operand; readonly descending: boolean };

/** A document with what it is sorted by. */
export type Row = { readonly document: StoredDocument; readonly keys: readonly Value[]; readonly distance?: number };

export type QueryPlan = {
  readonly scope: Scope;
  readonly equalities: readonly TextEquality[];
  /** Those that were asked for and those that follow from the query; the last one is by name. */
  readonly orders: readonly Order[];
  /** The document with what it is sorted by, whether the query finds it or not; undefined where it lacks a field of the orders. */
  sortable(document: StoredDocument): Row | undefined;
  /** The document as a row of the result, before offset and limit; undefined where it is none. */
  rowOf(document: StoredDocument): Row | undefined;
  compare(left: Row, right: Row): number;
  /** Where a document stands in the order of the query: those before and behind the result are none of its rows. */
  position(document: StoredDocument): 'before' | 'within' | 'behind';
  readonly offset: number;
  readonly limit: number;
  /** The fields to answer with; all of them when absent. */
  readonly select: readonly FieldPath[] | undefined;
  /** Set where the rows come by their distance from a vector; `searched` finds all that are measured. */
  readonly vector?: { readonly fieldPath: string; readonly dimension: number; readonly searched: QueryPlan };
};
