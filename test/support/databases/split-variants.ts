import { searchSize } from '../runner/seed.ts';
import { onPostgres } from './database-under-test.ts';

/**
 * Divides a test's variants between the databases, so that `test:release` runs each once: the first
 * on Firestore, and the others on Postgres, where tests are faster. `test:search` runs every
 * variant on both. The test's file must be listed in `storeDependent` in `both-databases.ts`.
 */
export const splitBetweenDatabases = <Variant>(variants: readonly Variant[]): readonly Variant[] =>
  searchSize({ usual: onPostgres ? variants.slice(1) : variants.slice(0, 1), search: variants });
