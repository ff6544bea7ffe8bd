import type { Database } from '../shared/store/database.ts';
import type { ConnectOptions, FirestoreTransaction, Toolkit } from './api.ts';

/**
 * Connects to Google Cloud or to an emulator. Returns a `Toolkit` that publishes and subscribes
 * with deduplication, delays and ordering.
 *
 * @throws INVALID_SETTINGS if an option or environment variable is invalid, or credentials are
 * missing
 * @example
 * const ptk = await connect({ projectId: 'shop', emulator: true });
 * await ptk.subscribe('billing', async (message) => console.log('charged', message.json()), { topic: 'orders' });
 * await ptk.publish('orders', { key: 'order-17', json: { total: 20 } });
 */
export function connect<Transaction = FirestoreTransaction>(
  options: ConnectOptions<Transaction> & { readonly database: Database<Transaction> },
): Promise<Toolkit<Transaction>>;
export function connect(options?: ConnectOptions): Promise<Toolkit>;
export async function connect<Transaction>(
  options: ConnectOptions<Transaction> = {},
): Promise<Toolkit<Transaction>> {
  // Google's clients are loaded here and not with the package.
  const { openToolkit } = await import('./open.ts');
  return openToolkit(options);
}
