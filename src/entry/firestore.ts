export { type CreatableDocument, type CreateOnceOptions, createOnce } from '../documents/create-once.ts';
export { firestoreVersionedDocuments } from '../documents/firestore.ts';
export {
  firestoreClient,
  /** @deprecated An inner part, kept for programs that import it. */ instantOf,
} from '../shared/firestore/client.ts';
export {
  /** @deprecated An inner part, kept for programs that import it. */ isConflict,
  /** @deprecated An inner part, kept for programs that import it. */ storeError,
} from '../shared/firestore/errors.ts';
export {
  /** @deprecated An inner part, kept for programs that import it. */ fieldsOf,
  firestoreRecordStore,
  /** @deprecated An inner part, kept for programs that import it. */ storedOf,
} from '../shared/firestore/records.ts';
export { firestoreSettings } from '../shared/firestore/settings.ts';
export { firestoreInbox } from '../shared/firestore/transactions.ts';
export {
  /** @deprecated An inner part, kept for programs that import it. */ unchangedSince,
  /** @deprecated An inner part, kept for programs that import it. */ versionOf,
} from '../shared/firestore/versions.ts';
export { keepalive } from '../shared/google/grpc.ts';
