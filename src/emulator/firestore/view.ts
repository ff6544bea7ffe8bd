import type { Change, Documents } from './documents.ts';
import { runQuery, takesPart } from './query.ts';
import type { QueryPlan, Row } from './query-plan.ts';
import { touches } from './read-locks.ts';
import type { StoredDocument } from './values.ts';

/** The result set of one listen target, updated after each commit. */
export type View = {
  /** The listener's initial result. A document that is watched by name but missing is in `gone`. */
  first(): ViewChange;
  /**
   * Updates the listener's result for a commit that was just applied, and returns the difference.
   */
  after(changes: readonly Change[]): ViewChange;
};

export type ViewChange = {
  readonly shown: readonly StoredDocument[];
  readonly gone: readonly string[];
};

const nothing: ViewChange = { shown: [], gone: [] };

export function documentsView(names: readonly string[], documents: Documents): View {
  const watched = new Set(names);
  return {
    first: () => splitByExistence([...watched].map((name) => [name, documents.get(name)])),
    after: (changes) =>
      splitByExistence(
        changes.filter(({ name }) => watched.has(name)).map(({ name, after }) => [name, after]),
      ),
  };
}

function splitByExistence(
  found: readonly (readonly [name: string, document: StoredDocument | undefined])[],
): ViewChange {
  return {
    shown: found.flatMap(([, document]) => document ?? []),
    gone: found.flatMap(([name, document]) => (document ? [] : name)),
  };
}

/**
 * Keeps a query's result up to date for a listener. Without a limit or offset, each changed
 * document is tested on its own. Otherwise the query is rerun, because a document that leaves the
 * result lets another in.
 */
export function queryView(plan: QueryPlan, documents: Documents): View {
  return Number.isFinite(plan.limit) || plan.offset > 0
    ? windowView(plan, documents)
    : unlimitedView(plan, documents);
}

function unlimitedView(plan: QueryPlan, documents: Documents): View {
  const matches = takesPart(plan, undefined);
  const held = new Set<string>();
  return {
    first() {
      const shown = runQuery(plan, documents).rows.map(({ document }) => document);
      for (const { name } of shown) held.add(name);
      return { shown, gone: [] };
    },
    after(changes) {
      const shown = changes.flatMap(({ after }) => (after && matches(after) ? after : []));
      const stay = new Set(shown.map(({ name }) => name));
      const gone = changes.flatMap(({ name }) =>
        !stay.has(name) && held.delete(name) ? name : [],
      );
      for (const name of stay) held.add(name);
      return { shown, gone };
    },
  };
}

function windowView(plan: QueryPlan, documents: Documents): View {
  let held: ReadonlyMap<string, StoredDocument> = new Map();
  let last: Row | undefined;
  const again = (): ViewChange => {
    const result = runQuery(plan, documents);
    const before = held;
    held = new Map(result.rows.map(({ document }) => [document.name, document]));
    last = result.last;
    return {
      shown: [...held.values()].filter((document) => before.get(document.name) !== document),
      gone: [...before.keys()].filter((name) => !held.has(name)),
    };
  };
  return {
    first: again,
    after(changes) {
      const takes = takesPart(plan, last);
      return changes.some((change) => touches(takes, change)) ? again() : nothing;
    },
  };
}
