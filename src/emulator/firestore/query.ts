import { invalidArgument } from '../core/grpc.ts';
import { insertSorted } from '../core/paging.ts';
import { type Documents, inScope } from './documents.ts';
import { type Bound, compileFilter, operandOf, type Predicate } from './filters.ts';
import { indexed } from './indexed.ts';
import { nearestOf } from './nearest.ts';
import {
  canonicalPath,
  checkId,
  comparePaths,
  type FieldPath,
  nameField,
  parentOf,
  parseFieldPath,
} from './paths.ts';
import { checkLimits } from './query-limits.ts';
import type { Order, QueryPlan, Row, Scope } from './query-plan.ts';
import type { Cursor, FieldReference, StructuredQuery } from './structured-query.ts';
import { compareNames } from './text-order.ts';
import { compareValues, type StoredDocument, type Value } from './values.ts';

/**
 * A query's result. If the limit was reached, `last` is the last document: documents that sort
 * after it cannot change the result.
 */
export type QueryResult = {
  readonly rows: readonly Row[];
  readonly skipped: number;
  readonly last: Row | undefined;
};

/** @throws RpcError for a query that is malformed or beyond the limits */
export function planQuery(parent: string, query: StructuredQuery): QueryPlan {
  const scope = scopeOf(parent, query.from);
  const { test, inequalities, equalities, bounds } = compileFilter(query.where);
  const orders = ordersOf(query.orderBy, inequalities);
  const limit = query.limit?.value ?? Number.POSITIVE_INFINITY;
  if (query.offset < 0 || limit < 0)
    throw invalidArgument(`offset is ${query.offset} and limit ${limit}; neither may be negative`);
  checkLimits(parent, query, inequalities);
  const toCursors = positionIn(orders, [], query);
  const sortable = (document: StoredDocument): Row | undefined => {
    const keys = keysOf(orders, document);
    return keys && { document, keys };
  };
  const plan: QueryPlan = {
    scope,
    equalities,
    orders,
    sortable,
    rowOf: (document) =>
      test(document) && toCursors(document) === 'within' ? sortable(document) : undefined,
    compare: (left, right) => compareRows(orders, left, right),
    position: positionIn(orders, bounds, query),
    offset: query.offset,
    limit,
    select: query.select?.fields.length ? selected(query.select.fields) : undefined,
  };
  return query.findNearest ? nearestOf(plan, query, query.findNearest) : plan;
}

export function runQuery(plan: QueryPlan, documents: Documents): QueryResult {
  const sorted = plan.vector ? undefined : documents.inOrder(plan);
  return sorted
    ? resultOf(plan, rowsInOrder(plan, sorted))
    : queryAmong(plan, documents.scan(plan.scope, plan.equalities));
}

/** Runs a query over unsorted candidate documents. */
export function queryAmong(plan: QueryPlan, candidates: Iterable<StoredDocument>): QueryResult {
  return resultOf(plan, firstRows(plan, candidates, plan.offset + plan.limit));
}

function resultOf({ offset, limit }: QueryPlan, rows: readonly Row[]): QueryResult {
  const isFull = rows.length === offset + limit;
  return {
    rows: rows.slice(offset),
    skipped: Math.min(offset, rows.length),
    last: isFull ? rows.at(-1) : undefined,
  };
}

/**
 * Returns a test of whether a document affects a query's result: it matches the query, and does not
 * sort after `last`.
 */
export function takesPart({ scope, rowOf, compare }: QueryPlan, last: Row | undefined): Predicate {
  return (document) => {
    if (!inScope(scope, parentOf(document.name))) return false;
    const row = rowOf(document);
    return row !== undefined && (!last || compare(row, last) <= 0);
  };
}

function rowsInOrder(plan: QueryPlan, sorted: Iterable<StoredDocument>): Row[] {
  const rows: Row[] = [];
  const count = plan.offset + plan.limit;
  if (count > 0)
    for (const document of sorted) {
      const row = plan.rowOf(document);
      if (row) rows.push(row);
      if (rows.length === count) break;
    }
  return rows;
}

/**
 * The first `count` rows in order. For a small count, this avoids a full sort, which would dominate
 * the query's cost.
 */
function firstRows(plan: QueryPlan, candidates: Iterable<StoredDocument>, count: number): Row[] {
  const rows: Row[] = [];
  const isSmallCount = count < 1_000;
  for (const document of candidates) {
    const row = plan.rowOf(document);
    if (!row) continue;
    if (!isSmallCount) rows.push(row);
    else insertSorted(rows, row, count, plan.compare);
  }
  return isSmallCount ? rows : rows.sort(plan.compare).slice(0, count);
}

function scopeOf(parent: string, from: StructuredQuery['from']): Scope {
  const [selector, ...others] = from;
  if (!selector || others.length > 0)
    throw invalidArgument('a query needs exactly one collection selector');
  if (selector.collectionId !== '') checkId(selector.collectionId, parent);
  return { parent, ...selector };
}

/**
 * The full sort order: the explicit orders, then the inequality fields, then the document name. The
 * implicit orders use the direction of the last explicit order.
 */
function ordersOf(orderBy: StructuredQuery['orderBy'], inequalities: readonly string[]): Order[] {
  const orders = orderBy.map(({ field, direction }) => {
    if (!field) throw invalidArgument('an order needs a field');
    return orderOf(canonicalPath(field.fieldPath), direction === 'DESCENDING');
  });
  const descending = orders.at(-1)?.descending ?? false;
  const fields = [...new Set(inequalities)].sort(comparePaths).filter((path) => path !== nameField);
  for (const fieldPath of [...fields, nameField])
    if (!orders.some((order) => order.fieldPath === fieldPath))
      orders.push(orderOf(fieldPath, descending));
  return orders;
}

function orderOf(fieldPath: string, descending: boolean): Order {
  return { fieldPath, operand: operandOf(fieldPath), descending };
}

/**
 * A document's sort keys; undefined if it lacks a sort field, which excludes it from the result.
 */
function keysOf(orders: readonly Order[], document: StoredDocument): Value[] | undefined {
  const keys: Value[] = [];
  for (const { fieldPath, operand } of orders) {
    if (fieldPath === nameField) break;
    const key = operand(document);
    if (!key) return undefined;
    keys.push(indexed(key));
  }
  return keys;
}

function compareRows(orders: readonly Order[], left: Row, right: Row): number {
  for (const [index, { descending }] of orders.entries()) {
    const leftKey = left.keys[index];
    const rightKey = right.keys[index];
    const byOrder =
      leftKey && rightKey
        ? compareValues(leftKey, rightKey)
        : compareNames(left.document.name, right.document.name);
    if (byOrder !== 0) return descending ? -byOrder : byOrder;
  }
  return 0;
}

/**
 * Returns a function that locates a document relative to the query's range. The cursors and the
 * bounds on the first sort field define that range. A cursor lies just before or just after the
 * rows whose sort keys begin with its values.
 */
function positionIn(
  orders: readonly Order[],
  bounds: readonly Bound[],
  { startAt, endAt }: StructuredQuery,
): QueryPlan['position'] {
  const toCursor = (document: StoredDocument, { values }: Cursor) => {
    for (const [index, value] of values.entries()) {
      const order = orders[index];
      const held = order?.operand(document);
      if (!order || !held) continue;
      const byOrder = compareValues(indexed(held), indexed(value));
      if (byOrder !== 0) return order.descending ? -byOrder : byOrder;
    }
    return 0;
  };
  const [first] = orders;
  const ofFirst = bounds.filter(({ fieldPath }) => fieldPath === first?.fieldPath);
  return (document) => {
    const held = ofFirst.length > 0 ? first?.operand(document) : undefined;
    if (first && held)
      for (const { value, isLeast, isGreatest } of ofFirst) {
        const compared = compareValues(held, value);
        if (compared < 0 && isLeast) return first.descending ? 'behind' : 'before';
        if (compared > 0 && isGreatest) return first.descending ? 'before' : 'behind';
      }
    if (startAt && toCursor(document, startAt) < (startAt.before ? 0 : 1)) return 'before';
    return !endAt || toCursor(document, endAt) < (endAt.before ? 0 : 1) ? 'within' : 'behind';
  };
}

function selected(fields: readonly FieldReference[]): FieldPath[] {
  return fields
    .filter(({ fieldPath }) => fieldPath !== nameField)
    .map(({ fieldPath }) => parseFieldPath(fieldPath));
}
