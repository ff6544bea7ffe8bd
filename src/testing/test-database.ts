import type { ConnectOptions } from '../connect/api.ts';
import { system } from '../shared/core/time.ts';
import { silentLog } from './doubles.ts';

/**
 * An empty store for one test, in the database that the user has given. The user's own schema is
 * neither read nor emptied: it may be in use, as by test files that run in parallel.
 * @param testId the same for all connections of a test
 */
export function testDatabaseOf(given: ConnectOptions['database'], testId = system.randomId()) {
  const temporary = given?.temporary?.(testId);
  return {
    options: given ? { database: temporary ?? given } : {},
    drop: async () => temporary?.drop({ system, log: silentLog }),
  };
}
