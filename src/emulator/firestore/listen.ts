import type { ServerDuplexStream } from '@grpc/grpc-js';
import {
  afterCall,
  beforeCall,
  type CallParts,
  invalidArgument,
  RpcError,
  status,
  wireError,
} from '../core/grpc.ts';
import type { Database } from './database.ts';
import type { Databases } from './databases.ts';
import type { Change } from './documents.ts';
import type { Planner } from './indexes.ts';
import { timestampOf } from './instants.ts';
import {
  changeAnswers,
  type ListenAnswer,
  refusal,
  snapshotAnswer,
  targetAnswer,
} from './listen-answers.ts';
import { checkDatabase, checkDocument, checkParent, type FieldPath } from './paths.ts';
import type { StructuredQuery } from './structured-query.ts';
import { type CountReads, collectionIdOf } from './usage.ts';
import { documentsView, queryView, type View } from './view.ts';

type AddTarget = {
  readonly targetId: number;
  readonly targetType?: 'query' | 'documents';
  readonly query: {
    readonly parent: string;
    readonly structuredQuery: StructuredQuery | null;
  } | null;
  readonly documents: { readonly documents: readonly string[] } | null;
  /** Set if the client resumes an earlier listen. */
  readonly resumeType?: 'resumeToken' | 'readTime';
  readonly once: boolean;
};

type ListenRequest = {
  readonly database: string;
  readonly targetChange?: 'addTarget' | 'removeTarget';
  readonly addTarget: AddTarget | null;
  readonly removeTarget: number;
};

type Target = {
  readonly about: string;
  readonly collectionId: string;
  readonly view: View;
  readonly select: readonly FieldPath[] | undefined;
};
type ListenCall = ServerDuplexStream<ListenRequest, ListenAnswer>;

export type ListenParts = {
  readonly databases: Databases;
  readonly calls: CallParts;
  readonly planned: Planner;
  /** Called with the number of document reads to bill for each snapshot sent to a listener. */
  readonly counted: CountReads;
};

const rpc = 'Firestore.Listen';
/**
 * The heartbeat interval, in real time. Google's client reconnects after 120 s of silence, and its
 * query's reads would then be counted again.
 */
const heartbeatMs = 45_000;

export function createListens(parts: ListenParts) {
  const streams = new Set<ListenStream>();
  return {
    open(call: ListenCall): void {
      const stream = openStream(call, parts, () => streams.delete(stream));
      streams.add(stream);
    },
    /** The document names or the collection path that each open listener watches. */
    targets: (): string[] => [...streams].flatMap((stream) => stream.targets()),
    /** Ends every stream with UNAVAILABLE. */
    end(): void {
      for (const { fail } of [...streams])
        fail(new RpcError(status.UNAVAILABLE, 'the stream was closed'));
    },
  };
}

type ListenStream = { targets(): string[]; fail(error: unknown): void };

/**
 * Serves one Listen stream: the first snapshot of each target, then the changes of each commit, for
 * all targets together.
 *
 * No history is kept for a client that resumes. The client gets a RESET and the full result, and
 * computes the changes itself.
 */
function openStream(
  call: ListenCall,
  { databases, calls, planned, counted }: ListenParts,
  whenEnded: () => void,
): ListenStream {
  const targets = new Map<number, Target>();
  let site = { rpc, resource: '' };
  let database: Database | undefined;
  let unwatch = () => {};
  let isOpen = true;
  let requests = Promise.resolve();
  let answers = Promise.resolve();

  const heartbeat = setInterval(() => {
    if (database && targets.size > 0) send([snapshotAnswer(database.read({}).readTime)]);
  }, heartbeatMs).unref();

  const end = () => {
    isOpen = false;
    clearInterval(heartbeat);
    unwatch();
    targets.clear();
    whenEnded();
  };
  const fail = (error: unknown) => {
    if (!isOpen) return;
    end();
    call.emit('error', wireError(rpc, error));
  };
  const deliver = async (batch: readonly ListenAnswer[]) => {
    await afterCall(site, calls);
    for (const answer of batch) {
      if (!isOpen) return;
      if (calls.faults.roll('close-stream', site))
        throw new RpcError(status.UNAVAILABLE, `fault: ${rpc} was closed`);
      call.write(answer);
    }
  };
  const send = (batch: readonly ListenAnswer[]) => {
    answers = answers.then(() => deliver(batch)).catch(fail);
  };

  const onCommit = (
    { documents }: Database,
    changes: readonly Change[],
    commitAtMicros: number,
  ) => {
    const readTime = timestampOf(commitAtMicros);
    const exists = (name: string) => documents.get(name) !== undefined;
    const changed = [...targets].flatMap(([targetId, { collectionId, view, select }]) => {
      const change = view.after(changes);
      counted(collectionId, change.shown.length);
      return changeAnswers(change, { targetId, select, exists, readTime });
    });
    if (changed.length > 0) send([...changed, snapshotAnswer(readTime)]);
  };
  const opened = async (name: string): Promise<Database> => {
    if (database) {
      if (name !== site.resource)
        throw invalidArgument(`database is "${name}"; this stream listens to "${site.resource}"`);
      return database;
    }
    site = { rpc, resource: checkDatabase(name) };
    await beforeCall(site, calls);
    const found = databases.named(name);
    database = found;
    if (isOpen)
      unwatch = found.watch((changes, commitAtMicros) => onCommit(found, changes, commitAtMicros));
    return found;
  };
  const add = (within: Database, asked: AddTarget) => {
    const targetId = asked.targetId || unusedId(targets);
    try {
      if (targetId < 0) throw invalidArgument(`target_id is ${targetId}; it must not be negative`);
      if (targets.has(targetId))
        throw invalidArgument(`target_id ${targetId} is in use on this stream`);
      const target = targetOf(asked, site.resource, within, planned);
      const { readTime } = within.read({});
      const first = target.view.first();
      counted(target.collectionId, Math.max(first.shown.length, 1));
      const shown = { targetId, select: target.select, exists: () => false, readTime };
      send([
        targetAnswer('ADD', targetId),
        // A resumed target gets the full result instead of a diff. That is correct whatever the
        // client missed, and needs no history.
        ...(asked.resumeType ? [targetAnswer('RESET', targetId, readTime)] : []),
        ...changeAnswers(first, shown),
        targetAnswer('CURRENT', targetId, readTime),
        snapshotAnswer(readTime),
        ...(asked.once ? [targetAnswer('REMOVE', targetId)] : []),
      ]);
      if (!asked.once) targets.set(targetId, target);
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      // The client treats the rejected id as removed, so drop any existing target with that id.
      targets.delete(targetId);
      send([refusal(targetId, error)]);
    }
  };
  const remove = (targetId: number) => {
    if (targets.delete(targetId)) return send([targetAnswer('REMOVE', targetId)]);
    const error = invalidArgument(`remove_target is ${targetId}; this stream has no such target`);
    send([refusal(targetId, error)]);
  };
  const take = async ({ database: name, targetChange, addTarget, removeTarget }: ListenRequest) => {
    if (!isOpen) return;
    const within = await opened(name);
    if (!isOpen) return;
    if (targetChange === 'addTarget' && addTarget) add(within, addTarget);
    else if (targetChange === 'removeTarget') remove(removeTarget);
    else throw invalidArgument('a listen request needs add_target or remove_target');
  };
  const finish = async () => {
    await answers;
    if (!isOpen) return;
    end();
    call.end();
  };

  call.on('data', (request: ListenRequest) => {
    requests = requests.then(() => take(request)).catch(fail);
  });
  call.on('end', () => {
    requests = requests.then(finish);
  });
  call.on('cancelled', () => isOpen && end());
  return { targets: () => [...targets.values()].map(({ about }) => about), fail };
}

/** Picks a target id for a client that sent 0, which asks the server to assign the id. */
function unusedId(targets: ReadonlyMap<number, Target>): number {
  let id = 1;
  while (targets.has(id)) id += 1;
  return id;
}

function targetOf(
  { targetType, query, documents }: AddTarget,
  database: string,
  { documents: stored }: Database,
  planned: Planner,
): Target {
  if (targetType === 'documents' && documents) {
    for (const name of documents.documents) checkDocument(database, name);
    // Clients put one document in each target, so the first name determines the collection.
    const collectionId = collectionIdOf(documents.documents[0] ?? '');
    return {
      about: documents.documents.join(', '),
      collectionId,
      view: documentsView(documents.documents, stored),
      select: undefined,
    };
  }
  if (targetType !== 'query' || !query?.structuredQuery)
    throw invalidArgument('a target needs documents or a structured query');
  if (query.structuredQuery.findNearest)
    throw invalidArgument('a query with find_nearest cannot be listened to');
  checkParent(database, query.parent);
  const plan = planned(query.parent, query.structuredQuery);
  const about = `${query.parent}/${plan.scope.allDescendants ? '**/' : ''}${plan.scope.collectionId}`;
  return {
    about,
    collectionId: plan.scope.collectionId,
    view: queryView(plan, stored),
    select: plan.select,
  };
}
