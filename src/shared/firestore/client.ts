import { Firestore, type Settings } from '@google-cloud/firestore';
import { checkParts } from '../core/guards.ts';
import { keepalive } from '../google/grpc.ts';

/**
 * Calls that are answered by a stream. When the stream breaks, Google's client would send the whole call again, and hand on answers that it has handed
 * on already. The layer above it knows better: it goes on behind the last answer, or gives the transaction back.
 */
const streamed = ['BatchGetDocuments', 'ExecutePipeline', 'RunAggregationQuery', 'RunQuery'];
const service = 'google.firestore.v1.Firestore';

type ClientConfig = { readonly interfaces?: Readonly<Record<string, InterfaceConfig>> };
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

/**
 * A client with these settings, which can be closed in an outage too; the caller closes it, by `terminate()`.
 *
 * @example
 * const db = firestoreClient({ projectId: 'shop' });
 */
export const firestoreClient = (own?: Settings): Firestore => mended(new Firestore(firestoreSettings(own)));

/** Hands out connections; one that has failed is given no more calls, and closed when those that it has are done. */
type ClientPool = {
  run?: (...call: unknown[]) => Promise<unknown>;
  readonly activeClients?: ReadonlyMap<object, unknown>;
  readonly failedClients?: Set<object>;
};
/** The pools that are mended. */
const pools = new WeakSet<ClientPool>();

/**
 * Mends two faults of Google's client. Each store does it to the client that it is given:
 *
 * - A client with `gaxServerStreamingRetries` alone, as users of 0.1.0 were told to make it, sends a broken stream again. Its transactions would
 *   count documents twice and commit the result. It gets the settings of `firestoreSettings`.
 * - A read that is sent, or sent again, on a closed client is refused by a promise that the client does not await, and Node ends the process for that.
 */
export function mended(db: Firestore): Firestore {
  checkParts('a store', { db }, { db: 'firestore' });
  const { _settings: settings, _clientPool: pool }: { _settings?: Settings; _clientPool?: ClientPool } = db as object;
  const run = pool?.run;
  if (!pool || !run || pools.has(pool)) return db;
  pools.add(pool);
  const own: ClientConfig | undefined = settings?.clientConfig;
  if (settings?.gaxServerStreamingRetries && !own?.interfaces?.[service]?.retry_codes?.ptk_once) {
    settings.clientConfig = sentOnce(own);
    // A connection keeps the settings that it was made with.
    for (const used of pool.activeClients?.keys() ?? []) pool.failedClients?.add(used);
  }
  pool.run = (...call) => {
    const work = run.apply(pool, call);
    work.catch(() => undefined);
    return work;
  };
  return db;
}

function sentOnce(own: ClientConfig = {}): ClientConfig {
  const { retry_codes, methods, ...others } = own.interfaces?.[service] ?? {};
  const once = Object.fromEntries(streamed.map((method) => [method, { ...methods?.[method], retry_codes_name: 'ptk_once' }]));
  const config = { ...others, retry_codes: { ...retry_codes, ptk_once: [] }, methods: { ...methods, ...once } };
  return { ...own, interfaces: { ...own.interfaces, [service]: config } };
}
