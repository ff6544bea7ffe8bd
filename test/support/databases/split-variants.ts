import { searchSize } from '../runner/seed.ts';
import { onPostgres } from './database-under-test.ts';

/**
 * Runs each variant of a test once in a release: the first on Firestore, and the others on Postgres,
 * where tests are faster. A search runs every variant on both databases. The test's file must be
 * listed in `storeDependent` in `both-databases.ts`.
 */
export const splitBetweenDatabases = <Variant>(variants: readonly Variant[]): readonly Variant[] =>
  searchSize({ usual: onPostgres ? variants.slice(1) : variants.slice(0, 1), search: variants });
