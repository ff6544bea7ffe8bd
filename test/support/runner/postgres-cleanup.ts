import { afterAll } from 'vitest';
import { dropSchemas } from '../databases/postgres-schemas.ts';

/**
 * This setup file is loaded before each test file of the `*-postgres` projects, so its `afterAll`
 * hook runs after the test file's own hooks.
 */
afterAll(dropSchemas);
