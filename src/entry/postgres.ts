export { postgres } from '../shared/postgres/database.ts';
export type { Queryable } from '../shared/postgres/driver.ts';
export type { PostgresOptions } from '../shared/postgres/options.ts';
export type { Database } from '../shared/store/database.ts';
