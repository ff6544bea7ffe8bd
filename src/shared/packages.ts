import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, sep } from 'node:path';

/** Where a deployable has its bundled clients (`scripts/build-clients.ts`). */
export const clientsFolder = 'ptk-clients';

export type ClientName = 'auth' | 'firestore' | 'pubsub' | 'redis' | 'tasks';

let bundles: NodeJS.Require | undefined;

/** Has this process load the clients that are bundled in a deployable's folder, unless they were deleted from it. */
export function preferBundledClients(deployable: string): void {
  const folder = join(deployable, clientsFolder, sep);
  // The bundles speak gRPC alone.
  if (existsSync(folder) && !process.env.FIRESTORE_PREFER_REST) bundles = createRequire(folder);
}

/**
 * Loads a client from its bundle if this process has one, which takes a fraction of the time that the package takes.
 * @param installed imports the package
 */
export async function loadClient<Client>(name: ClientName, installed: () => Promise<Client>): Promise<Client> {
  if (bundles && isLean() && !isLoaded(name, bundles)) return bundles(`./${name}.cjs`);
  return await installed();
}

/** Whether this process may go past the installed packages. OpenTelemetry instruments a package as Node loads it, and would see nothing else. */
export const isLean = (): boolean => bundles !== undefined && !(Symbol.for('opentelemetry.js.api.1') in globalThis);

/** Whether most of the installed client is in memory already, as where a module sink has imported it. */
function isLoaded(name: ClientName, { cache }: NodeJS.Require): boolean {
  const ground = join('node_modules', name === 'redis' ? 'redis' : 'google-gax', sep);
  return Object.keys(cache).some((file) => file.includes(ground));
}
