export {
  type CreatableDocument,
  type CreateOnceOptions,
  createOnce,
} from '../documents/create-once.ts';
export { firestoreVersionedDocuments } from '../documents/firestore.ts';
export { firestoreClient } from '../low-level/firestore-client.ts';
export { firestoreRecordStore } from '../shared/backends/firestore/records.ts';
export { firestoreSettings } from '../shared/backends/firestore/settings.ts';
export { keepalive } from '../shared/backends/google/grpc.ts';
