import type { DatabaseFlags } from '../../runtime/config/decide-database.ts';
import type { Environment } from '../../shared/core/options.ts';
import { UsageError } from './failure.ts';

export type DatabaseFlagValues = {
  readonly [Name in 'project' | 'database-url' | 'database-schema']: string | undefined;
};

export type PlaceFlags = DatabaseFlags & { readonly project?: string | undefined };

export const databaseFlagsOf = (flags: DatabaseFlagValues): PlaceFlags => ({
  project: flags.project,
  url: flags['database-url'],
  schema: flags['database-schema'],
});

/** Overrides GOOGLE_CLOUD_PROJECT with `--project`. @throws UsageError */
export function withProjectFlag(environment: Environment, project: unknown): Environment {
  if (typeof project !== 'string') return environment;
  if (!/^\w[\w.:-]*$/.test(project))
    throw new UsageError(`--project is "${project}"; it must be a project id, such as my-project`);
  return { ...environment, GOOGLE_CLOUD_PROJECT: project };
}
