import { type CallParts, invalidArgument } from '../core/grpc.ts';
import { inAggregatedOrder } from './aggregated-order.ts';
import { type Aggregation, aggregated } from './aggregations.ts';
import { answering } from './answers.ts';
import type { Consistency, Reader } from './database.ts';
import type { Databases } from './databases.ts';
import { type Cost, executionStatsOf, planSummaryOf } from './explain.ts';
import { indexesFor, type Planner } from './indexes.ts';
import type { QueryPlan } from './query-plan.ts';
import { streaming } from './streaming.ts';
import type { StructuredQuery } from './structured-query.ts';
import type { CountReads } from './usage.ts';

type QueryRequest = Consistency & {
  readonly parent: string;
  readonly explainOptions: { readonly analyze: boolean } | null;
};
type AggregationRequest = QueryRequest & {
  readonly structuredAggregationQuery: {
    structuredQuery: StructuredQuery | null;
    aggregations: Aggregation[];
  } | null;
};

type Executed = { readonly answers: readonly object[]; readonly cost: Cost };

/** An aggregation reads only the index. This many index entries are billed as one document read. */
const indexEntriesPerRead = 1_000;
/**
 * A nearest-neighbour search scans every vector that passes its filter. This many vectors are
 * billed as one document read.
 */
const vectorsPerRead = 100;

/** @param counted receives the document reads of each call, as production bills them */
export function queryMethods(
  databases: Databases,
  parts: CallParts,
  planned: Planner,
  counted: CountReads,
) {
  const answersTo = (
    request: QueryRequest,
    checkWanted: () => void,
    given: StructuredQuery,
    aggregations?: readonly Aggregation[],
  ): readonly object[] | Promise<readonly object[]> => {
    const queried = databases.above(request.parent);
    // Validate first, so that an invalid request does not leave a new transaction open.
    if (aggregations) aggregated([], aggregations);
    const query = aggregations ? inAggregatedOrder(request.parent, given, aggregations) : given;
    const plan = planned(request.parent, query);
    return queried.readWith(request, (reader) => {
      checkWanted();
      const execute = () => {
        const executed = aggregations
          ? aggregationOf(reader, plan, aggregations)
          : documentsOf(reader, plan);
        counted(plan.scope.collectionId, executed.cost.reads);
        return executed;
      };
      const { explainOptions } = request;
      if (explainOptions && !explainOptions.analyze) counted(plan.scope.collectionId, 1);
      const answers = explainOptions
        ? explained(
            planSummaryOf(indexesFor(plan, query)),
            explainOptions.analyze ? execute : undefined,
          )
        : execute().answers;
      return reader.begun.length > 0 ? [{ transaction: reader.begun }, ...answers] : answers;
    });
  };

  /**
   * Adds the explain metrics to the last response. A plan-only response has no read time, because a
   * client would treat that as an empty result.
   */
  const explained = (
    planSummary: object,
    execute: (() => Executed) | undefined,
  ): readonly object[] => {
    if (!execute) return [{ explainMetrics: { planSummary } }];
    const startedAtMs = parts.time.monotonicMs();
    const { answers, cost } = execute();
    const executionStats = executionStatsOf(cost, parts.time.monotonicMs() - startedAtMs);
    return answers.with(-1, { ...answers.at(-1), explainMetrics: { planSummary, executionStats } });
  };

  return {
    RunQuery: streaming(
      'Firestore.RunQuery',
      parts,
      (request: QueryRequest & { structuredQuery: StructuredQuery | null }, checkWanted) => {
        if (!request.structuredQuery) throw invalidArgument('RunQuery needs a structured query');
        return answersTo(request, checkWanted, request.structuredQuery);
      },
    ),

    RunAggregationQuery: streaming(
      'Firestore.RunAggregationQuery',
      parts,
      (request: AggregationRequest, checkWanted) => {
        const asked = request.structuredAggregationQuery;
        if (!asked?.structuredQuery)
          throw invalidArgument('RunAggregationQuery needs a structured query');
        return answersTo(request, checkWanted, asked.structuredQuery, asked.aggregations);
      },
    ),
  };
}

function documentsOf({ query, readTime }: Reader, plan: QueryPlan): Executed {
  const { rows, skipped } = query(plan);
  const answer = answering(plan.select);
  const answers: object[] = rows.map(({ document }) => ({ document: answer(document), readTime }));
  // An empty result still needs a response with a read time, which the client waits for.
  if (answers.length === 0 || skipped > 0) answers.unshift({ readTime, skippedResults: skipped });
  const documents = rows.length + skipped;
  const vectors = plan.vector ? query(plan.vector.searched).rows.length : 0;
  const reads = Math.max(documents + Math.ceil(vectors / vectorsPerRead), 1);
  return {
    answers,
    cost: { results: rows.length, documents, indexEntries: Math.max(documents, vectors), reads },
  };
}

function aggregationOf(
  { query, readTime }: Reader,
  plan: QueryPlan,
  aggregations: readonly Aggregation[],
): Executed {
  const { rows } = query(plan);
  return {
    answers: [{ result: { aggregateFields: aggregated(rows, aggregations) }, readTime }],
    cost: {
      results: 1,
      documents: 0,
      indexEntries: rows.length,
      reads: Math.max(Math.ceil(rows.length / indexEntriesPerRead), 1),
    },
  };
}
