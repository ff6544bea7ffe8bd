import type {
  DocumentReference,
  DocumentSnapshot,
  Query,
  QuerySnapshot,
} from '@google-cloud/firestore';

/** A listener's snapshots, in order. With `using`, the listener stops at the end of the block. */
export type Snapshots<Snapshot> = Disposable & {
  next(): Promise<Snapshot>;
  /** Reads snapshots until one matches, and returns all snapshots that were read. */
  until(fits: (snapshot: Snapshot) => boolean): Promise<Snapshot[]>;
  stop(): void;
};

export const documentSnapshots = (document: DocumentReference): Snapshots<DocumentSnapshot> =>
  collect((onNext, onError) => document.onSnapshot(onNext, onError));

export const querySnapshots = (query: Query): Snapshots<QuerySnapshot> =>
  collect((onNext, onError) => query.onSnapshot(onNext, onError));

function collect<Snapshot>(
  listen: (onNext: (snapshot: Snapshot) => void, onError: (error: Error) => void) => () => void,
): Snapshots<Snapshot> {
  let came = Promise.withResolvers<void>();
  const waiting: Snapshot[] = [];
  const stop = listen(
    (snapshot) => {
      waiting.push(snapshot);
      came.resolve();
    },
    (error) => came.reject(error),
  );
  const next = async (): Promise<Snapshot> => {
    for (;;) {
      const snapshot = waiting.shift();
      if (snapshot) return snapshot;
      came = Promise.withResolvers<void>();
      await came.promise;
    }
  };
  return {
    next,
    async until(fits) {
      const seen: Snapshot[] = [];
      for (;;) {
        const snapshot = await next();
        seen.push(snapshot);
        if (fits(snapshot)) return seen;
      }
    },
    stop,
    [Symbol.dispose]: stop,
  };
}

/** Formats each change in a snapshot as its type, the document id and the field `n`. */
export function changesOf(snapshot: QuerySnapshot): string[] {
  return snapshot.docChanges().map(({ type, doc }) => `${type} ${doc.id} ${doc.get('n')}`);
}

export function idsOf(snapshot: QuerySnapshot): string[] {
  return snapshot.docs.map(({ id }) => id);
}
