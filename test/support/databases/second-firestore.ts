import { createRequire, Module } from 'node:module';
import type * as firestore from '@google-cloud/firestore';
import { afterAll } from 'vitest';
import type { Time } from '../../../src/emulator/core/time.ts';
import { isOfficial, officialFirestore } from '../runner/official.ts';
import type { Databases } from './firestore-databases.ts';

const require = createRequire(import.meta.url);

export type SecondFirestore = { readonly copy: typeof firestore; readonly db: firestore.Firestore };

/**
 * A client from a second copy of the Firestore package, such as `firebase-admin` installs. Its
 * classes differ from the classes that the adapters import.
 */
export function secondFirestore(databases: Databases<Time>, projectId: string): SecondFirestore {
  const copy = secondCopy();
  const host = isOfficial ? officialFirestore() : databases.emulator.firestore.address;
  const db = new copy.Firestore({ projectId, host, ssl: false });
  afterAll(() => db.terminate());
  return { copy, db };
}

const cached = () =>
  Object.entries(require.cache).filter(([path]) => path.includes('/@google-cloud/firestore/'));

/**
 * The package loads some modules, such as the listener, on first use. Those modules must also
 * belong to this copy, as they would in a separate installation.
 */
function secondCopy(): typeof firestore {
  let own: ReturnType<typeof cached> = [];
  let isLoading = false;
  const swap = (modules: typeof own): typeof own => {
    const before = cached();
    for (const [path] of before) delete require.cache[path];
    for (const [path, module] of modules) require.cache[path] = module;
    return before;
  };
  const inOwnCache = <T>(load: () => T): T => {
    if (isLoading) return load();
    const first = swap(own);
    isLoading = true;
    try {
      return load();
    } finally {
      isLoading = false;
      own = swap(first);
      for (const [, module] of own)
        if (module)
          module.require = (id) => inOwnCache(() => Module.prototype.require.call(module, id));
    }
  };
  return inOwnCache(() => require('@google-cloud/firestore'));
}
