import type { Firestore, Settings } from '@google-cloud/firestore';
import { checkParts } from '../core/guards.ts';
import { type ClientConfig, sentOnce, service } from './settings.ts';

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
export function withWorkarounds(db: Firestore): Firestore {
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
