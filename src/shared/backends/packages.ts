import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, sep } from 'node:path';

/** Where a deployable has its bundled clients (`tools/scripts/build-clients.ts`). */
export const clientsFolder = 'ptk-clients';

export type ClientName = 'auth' | 'firestore' | 'pubsub' | 'redis' | 'tasks' | 'undici';

let bundles: NodeJS.Require | undefined;

/**
 * Makes this process load the clients that are bundled in a deployable's folder, unless the user
 * has deleted them.
 */
export function preferBundledClients(deployable: string): void {
  const folder = join(deployable, clientsFolder, sep);
  // `FIRESTORE_PREFER_REST` is documented to select the installed packages.
  if (existsSync(folder) && !process.env.FIRESTORE_PREFER_REST) bundles = createRequire(folder);
}

/**
 * Loads a client from its bundle if this process has one, which is faster than loading the package.
 * @param installed imports the package
 */
export async function loadClient<Client>(
  name: ClientName,
  installed: () => Promise<Client>,
): Promise<Client> {
  if (bundles && isLean() && !isLoaded(name, bundles)) return bundles(`./${name}.cjs`);
  return await installed();
}

/**
 * Whether this process may bypass the installed packages. OpenTelemetry instruments only packages
 * that Node loads from `node_modules`.
 */
export const isLean = (): boolean =>
  bundles !== undefined && !(Symbol.for('opentelemetry.js.api.1') in globalThis);

/**
 * Whether most of the installed client is already loaded, for example because a module sink
 * imported it.
 */
function isLoaded(name: ClientName, { cache }: NodeJS.Require): boolean {
  const folder = join('node_modules', name === 'redis' ? 'redis' : 'google-gax', sep);
  return Object.keys(cache).some((file) => file.includes(folder));
}
