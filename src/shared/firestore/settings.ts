import type { Settings } from '@google-cloud/firestore';
import { keepalive } from '../google/grpc.ts';

/**
 * Calls that are answered by a stream. When the stream breaks, Google's client would send the whole call again, and hand on answers that it has handed
 * on already. The layer above it knows better: it goes on behind the last answer, or gives the transaction back.
 */
const streamed = ['BatchGetDocuments', 'ExecutePipeline', 'RunAggregationQuery', 'RunQuery'];
export const service = 'google.firestore.v1.Firestore';

export type ClientConfig = { readonly interfaces?: Readonly<Record<string, InterfaceConfig>> };
type InterfaceConfig = {
  readonly retry_codes?: Readonly<Record<string, readonly string[]>>;
  readonly methods?: Readonly<Record<string, object>>;
};

/**
 * The settings that make a Firestore client fit for payments:
 *
 * - a read in a transaction that has lost says so at once, and not after seconds
 * - no query tells a document twice when its stream breaks
 * - a connection that died without a word is noticed after 15 s, and not after a quarter of an hour
 *
 * @param own settings, which come first
 * @example
 * const db = new Firestore(firestoreSettings());
 * getFirestore().settings(firestoreSettings()); // of `firebase-admin`, before its first call
 */
export function firestoreSettings(own: Settings = {}): Settings {
  return { gaxServerStreamingRetries: true, ...keepalive, ...own, clientConfig: sentOnce(own.clientConfig) };
}

export function sentOnce(own: ClientConfig = {}): ClientConfig {
  const { retry_codes, methods, ...others } = own.interfaces?.[service] ?? {};
  const once = Object.fromEntries(streamed.map((method) => [method, { ...methods?.[method], retry_codes_name: 'ptk_once' }]));
  const config = { ...others, retry_codes: { ...retry_codes, ptk_once: [] }, methods: { ...methods, ...once } };
  return { ...own, interfaces: { ...own.interfaces, [service]: config } };
}
