export { createDelays, type Delays, type DelaysParts } from '../shared/delay/client.ts';
export { firestoreDelayLedger, firestoreLatenessStore } from '../shared/firestore/delays.ts';
export { firestorePayloadStore } from '../shared/firestore/payloads.ts';
