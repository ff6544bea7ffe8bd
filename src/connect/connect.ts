import type { Database } from '../shared/backends/store/database.ts';
import type { ConnectOptions, FirestoreTransaction, Toolkit } from './api.ts';
import { findTestSuite, testRegistry } from './test-suites.ts';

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
export async function connect(options: ConnectOptions = {}): Promise<Toolkit> {
  // The options have not been validated yet.
  const { emulator, pubsub, log }: ConnectOptions = Object(options);
  const suite = await findTestSuite(
    !emulator && !pubsub?.isEmulator && !process.env.PUBSUB_EMULATOR_HOST,
  );
  // Google's clients are loaded here, so that importing the package does not load them.
  const { openToolkit } = await import('./open.ts');
  if (suite) return suite.connect(options, openToolkit);
  const { unmanaged } = testRegistry();
  const entry = { log };
  if (typeof emulator !== 'object') unmanaged.add(entry);
  const afterClose = async () => void unmanaged.delete(entry);
  return openToolkit(options, process.env, { afterClose }).catch(async (error: unknown) => {
    await afterClose();
    throw error;
  });
}
