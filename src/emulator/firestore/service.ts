import { addService, type CallParts, type Registry, serviceOf } from '../core/grpc.ts';
import { registerAdmin } from './admin.ts';
import { createDatabases } from './databases.ts';
import { createIndexCatalog } from './index-catalog.ts';
import { createPlanner } from './indexes.ts';
import { createInspection, type Inspection } from './inspection.ts';
import { createListens } from './listen.ts';
import { firestoreProtos } from './protos.ts';
import { queryMethods } from './query-methods.ts';
import { readMethods } from './read-methods.ts';
import { sweepExpired, type TtlPolicy } from './ttl.ts';
import { createUsage, type DocumentUsage } from './usage.ts';
import { writeMethods } from './write-methods.ts';
import { createWriteStreams } from './write-stream.ts';

export type FirestoreEmulator = Inspection & {
  register(server: Registry): void;
  /**
   * Document reads since the start, counted as production bills them. A missing document or an
   * empty result counts as one read, and an aggregation as one read per 1,000 index entries.
   */
  documentReads(): number;
  /**
   * Reads, writes and deletes since the start, by collection id. Listings of collections and
   * partitions are counted under the empty id.
   */
  usage(): Readonly<Record<string, DocumentUsage>>;
  close(): void;
  /**
   * Deletes all documents and transactions, including persisted data, in one database or in all.
   * Open streams end.
   */
  reset(database?: string): void;
  /**
   * Replaces the index definitions of all databases at run time, as a deployment does.
   * @param indexes the content of a `firestore.indexes.json`
   * @throws Error that names the invalid entry
   */
  setIndexes(indexes: unknown): void;
  /** The documents or collection of each open listener. */
  openListens(): readonly string[];
  /**
   * Ends every open stream with UNAVAILABLE, as the service occasionally does. Clients then
   * reconnect.
   */
  endStreams(): void;
  /**
   * Deletes expired documents in all databases, and returns how many it deleted. Until then,
   * expired documents can still be read and queried. The default policies are those in `indexes`.
   */
  sweep(policies?: readonly TtlPolicy[]): Promise<number>;
};

export type FirestoreOptions = CallParts & {
  /**
   * How long a non-transactional write waits for transactions that have read its documents. In
   * production mode, it limits every wait for a lock. Default: 20,000 ms.
   */
  readonly lockTimeoutMs?: number;
  /**
   * The content of a `firestore.indexes.json`, validated at startup. If it is set, a query that
   * lacks an index is rejected, as in production.
   */
  readonly indexes?: unknown;
  /** Enforces the toolkit's indexes if `indexes` is not set. */
  readonly strict?: boolean;
  /** Transactions wait for locks, and the older one wins a conflict. */
  readonly production?: boolean;
};

/** @throws Error that names the invalid entry of `indexes` */
export function createFirestoreEmulator({
  lockTimeoutMs = 20_000,
  indexes,
  strict = false,
  production = false,
  ...parts
}: FirestoreOptions): FirestoreEmulator {
  const { countReads: counted, countCommit, usage } = createUsage();
  const databases = createDatabases({ ...parts, lockTimeoutMs, production, countCommit });
  const catalog = createIndexCatalog(indexes, strict, parts.journal);
  const planned = createPlanner(catalog.enforced);
  const listens = createListens({ databases, calls: parts, planned, counted });
  const writeStreams = createWriteStreams(databases, parts);
  const endStreams = () => {
    listens.end();
    writeStreams.end();
  };
  const inspection = createInspection(databases);
  const policiesOf = (database: string, collectionIds: readonly string[]) =>
    collectionIds
      .flatMap((id) => catalog.listed(database, id).fieldOverrides)
      .filter(({ ttl }) => ttl)
      .map(({ collectionGroup, fieldPath }) => ({ collectionGroup, field: fieldPath }));
  return {
    ...inspection,
    register(server) {
      registerAdmin(server, parts, catalog);
      addService(server, serviceOf(firestoreProtos(), 'google.firestore.v1.Firestore'), {
        ...readMethods(databases, parts, counted),
        ...queryMethods(databases, parts, planned, counted),
        ...writeMethods(databases, parts),
        Listen: listens.open,
        Write: writeStreams.open,
      });
    },
    close() {
      endStreams();
      databases.close();
    },
    reset(database) {
      listens.end();
      writeStreams.end(database);
      databases.reset(database);
    },
    setIndexes: catalog.configure,
    documentReads: () => Object.values(usage()).reduce((sum, { reads }) => sum + reads, 0),
    usage,
    openListens: listens.targets,
    endStreams,
    async sweep(policies) {
      const collectionIds = policies ? [] : Object.keys(inspection.storedBytes());
      let swept = 0;
      for (const [name, database] of databases.known())
        for (const policy of policies ?? policiesOf(name, collectionIds))
          swept += await sweepExpired(name, database, policy, parts.time.nowMs());
      await parts.journal.saved();
      return swept;
    },
  };
}
