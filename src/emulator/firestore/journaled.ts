import type { Journal } from '../core/journal.ts';
import type { Change } from './documents.ts';
import type { Timestamp } from './instants.ts';
import { databaseOf } from './paths.ts';
import type { StoredDocument } from './values.ts';
import type { WriteResult } from './writes.ts';

export type CommitResponse = {
  readonly writeResults: readonly WriteResult[];
  readonly commitTime: Timestamp;
};

/** The response to a transaction's commit, kept until `forgetAtMs` to answer a repeated commit. */
export type KeptOutcome = {
  readonly id: string;
  readonly response: CommitResponse;
  readonly forgetAtMs: number;
};

/** One database, as loaded from the data folder after a restart. */
export type KeptDatabase = {
  readonly name: string;
  /** The time of the latest commit. */
  readonly committedAtMicros: number;
  readonly documents: readonly StoredDocument[];
  /** The saved responses to transactions' commits, those that expire first at the front. */
  readonly outcomes: readonly KeptOutcome[];
};

/** Persists the changes of one database. */
export type DatabaseJournal = ReturnType<typeof databaseJournal>;

const kinds = {
  databases: 'firestore databases',
  documents: 'firestore documents',
  outcomes: 'firestore outcomes',
} as const;

type OutcomeRecord = KeptOutcome & { readonly database: string };

export function databaseJournal(journal: Journal, database: string) {
  return {
    commit(changes: Iterable<Change>, committedAtMicros: number): void {
      journal.put(kinds.databases, database, committedAtMicros);
      for (const { name, before, after } of changes) {
        if (after) journal.put(kinds.documents, name, after);
        else if (before) journal.delete(kinds.documents, name);
      }
    },
    remember: (outcome: KeptOutcome): void =>
      journal.put(kinds.outcomes, outcome.id, { ...outcome, database } satisfies OutcomeRecord),
    forget: (transactionId: string): void => journal.delete(kinds.outcomes, transactionId),
    /**
     * Deletes the saved records of the database and of the given documents, but keeps the saved
     * responses to commits.
     */
    erase(documents: Iterable<StoredDocument>): void {
      journal.delete(kinds.databases, database);
      for (const { name } of documents) journal.delete(kinds.documents, name);
    },
  };
}

export function keptDatabases(journal: Journal): KeptDatabase[] {
  const documents = Map.groupBy(valuesOf<StoredDocument>(journal, kinds.documents), ({ name }) =>
    databaseOf(name),
  );
  const outcomes = Map.groupBy(
    valuesOf<OutcomeRecord>(journal, kinds.outcomes),
    ({ database }) => database,
  );
  return [...journal.load<number>(kinds.databases)].map(([name, committedAtMicros]) => ({
    name,
    committedAtMicros,
    documents: documents.get(name) ?? [],
    outcomes: (outcomes.get(name) ?? []).sort((left, right) => left.forgetAtMs - right.forgetAtMs),
  }));
}

function* valuesOf<Value>(journal: Journal, kind: string): Iterable<Value> {
  for (const [, value] of journal.load<Value>(kind)) yield value;
}
