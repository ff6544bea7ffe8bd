export {
  type CreatableDocument,
  type CreateOnceOptions,
  createOnce,
} from '../documents/create-once.ts';
export { firestoreVersionedDocuments } from '../documents/firestore.ts';
export {
  firestoreClient,
  /** @deprecated Internal; exported only for backward compatibility. */ instantOf,
} from '../shared/backends/firestore/client.ts';
export {
  /** @deprecated Internal; exported only for backward compatibility. */ isConflict,
  /** @deprecated Internal; exported only for backward compatibility. */ storeError,
} from '../shared/backends/firestore/errors.ts';
export {
  /** @deprecated Internal; exported only for backward compatibility. */ fieldsOf,
  firestoreRecordStore,
  /** @deprecated Internal; exported only for backward compatibility. */ storedOf,
} from '../shared/backends/firestore/records.ts';
export { firestoreSettings } from '../shared/backends/firestore/settings.ts';
export {
  /** @deprecated Use `ptk.subscribe` with `transaction: true`. */ firestoreInbox,
} from '../shared/backends/firestore/transactions.ts';
export {
  /** @deprecated Internal; exported only for backward compatibility. */ unchangedSince,
  /** @deprecated Internal; exported only for backward compatibility. */ versionOf,
} from '../shared/backends/firestore/versions.ts';
export { keepalive } from '../shared/backends/google/grpc.ts';
