import type { DatabaseFlags } from '../../runtime/config/decide-database.ts';

export type DatabaseFlagValues = {
  readonly [Name in 'database-url' | 'database-schema']: string | undefined;
};

export const databaseFlagsOf = (flags: DatabaseFlagValues): DatabaseFlags => ({
  url: flags['database-url'],
  schema: flags['database-schema'],
});
