import type { CompositeIndex, IndexField } from './index-definitions.ts';
import { timestampOf } from './instants.ts';
import { nameField } from './paths.ts';

/** The cost of a query, assuming an index that fits it exactly. */
export type Cost = {
  readonly results: number;
  readonly documents: number;
  readonly indexEntries: number;
  /** Document reads, as production bills them. */
  readonly reads: number;
};

/** Builds a `PlanSummary` in its wire format. */
export function planSummaryOf(indexes: readonly CompositeIndex[]) {
  const scopes = new Map(
    indexes.map(({ queryScope, fields }) => [propertiesOf(fields), queryScope]),
  );
  return {
    indexesUsed: [...scopes].map(([properties, scope]) =>
      structOf([
        ['query_scope', scope === 'COLLECTION' ? 'Collection' : 'Collection group'],
        ['properties', properties],
      ]),
    ),
  };
}

/** Builds an `ExecutionStats` in its wire format. */
export function executionStatsOf(
  { results, documents, indexEntries, reads }: Cost,
  tookMs: number,
) {
  return {
    resultsReturned: results,
    readOperations: reads,
    // Report at least 1 µs, even if the manual clock has not moved.
    executionDuration: timestampOf(Math.max(Math.round(tookMs * 1_000), 1)),
    debugStats: structOf([
      ['documents_scanned', String(documents)],
      ['index_entries_scanned', String(indexEntries)],
    ]),
  };
}

/**
 * Formats an index's fields. Every index includes the document name: last, or before the vector
 * field.
 */
function propertiesOf(fields: readonly IndexField[]): string {
  const last = fields.at(-1);
  const name: IndexField = { fieldPath: nameField, order: last?.order ?? 'ASCENDING' };
  const all =
    last?.fieldPath === nameField
      ? fields
      : fields.toSpliced(last?.vectorConfig ? -1 : fields.length, 0, name);
  return `(${all.map((field) => `${field.fieldPath} ${modeOf(field)}`).join(', ')})`;
}

function modeOf({ order, arrayConfig, vectorConfig }: IndexField): string {
  if (vectorConfig) return `VECTOR<${vectorConfig.dimension}>`;
  return arrayConfig ?? (order === 'DESCENDING' ? 'DESC' : 'ASC');
}

function structOf(entries: readonly (readonly [name: string, text: string])[]) {
  return {
    fields: Object.fromEntries(entries.map(([name, stringValue]) => [name, { stringValue }])),
  };
}
