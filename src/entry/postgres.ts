export {
  type AdaptedTransaction,
  type DrizzleSql,
  type DrizzleTransaction,
  fromDrizzle,
  fromKysely,
  fromPrisma,
  type KyselyTransaction,
  type PrismaTransaction,
} from '../shared/postgres/adapters.ts';
export { postgres } from '../shared/postgres/database.ts';
export type { Queryable } from '../shared/postgres/driver.ts';
export type { PostgresOptions } from '../shared/postgres/options.ts';
export type { PGliteInstance, PGliteTransaction } from '../shared/postgres/pglite.ts';
export type { Database } from '../shared/store/database.ts';
