import { afterAll } from 'vitest';
import { dropSchemas } from '../databases/postgres-schemas.ts';

/**
 * Runs before each test file of the `*-postgres` projects, so this hook runs after those of the
 * file.
 */
afterAll(dropSchemas);
