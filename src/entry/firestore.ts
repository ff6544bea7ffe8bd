export {
  type CreatableDocument,
  type CreateOnceOptions,
  createOnce,
} from '../documents/create-once.ts';
export { firestoreVersionedDocuments } from '../documents/firestore.ts';
export {
  firestoreClient,
  /** @deprecated Internal; exported only for backward compatibility. */ instantOf,
} from '../shared/firestore/client.ts';
export {
  /** @deprecated Internal; exported only for backward compatibility. */ isConflict,
  /** @deprecated Internal; exported only for backward compatibility. */ storeError,
} from '../shared/firestore/errors.ts';
export {
  /** @deprecated Internal; exported only for backward compatibility. */ fieldsOf,
  firestoreRecordStore,
  /** @deprecated Internal; exported only for backward compatibility. */ storedOf,
} from '../shared/firestore/records.ts';
export { firestoreSettings } from '../shared/firestore/settings.ts';
export { firestoreInbox } from '../shared/firestore/transactions.ts';
export {
  /** @deprecated Internal; exported only for backward compatibility. */ unchangedSince,
  /** @deprecated Internal; exported only for backward compatibility. */ versionOf,
} from '../shared/firestore/versions.ts';
export { keepalive } from '../shared/google/grpc.ts';
