export { firestoreFifoStore } from '../shared/firestore/fifo.ts';
export { firestoreStreamStore } from '../shared/firestore/streams.ts';
export { firestoreFifoTransactions } from '../shared/firestore/transactions.ts';
