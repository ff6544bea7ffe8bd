export { firestoreFifoStore } from '../shared/backends/firestore/fifo.ts';
export { firestoreStreamStore } from '../shared/backends/firestore/streams.ts';
export {
  /** @deprecated Use `ptk.subscribe` with `transaction: true`. */ firestoreFifoTransactions,
} from '../shared/backends/firestore/transactions.ts';
