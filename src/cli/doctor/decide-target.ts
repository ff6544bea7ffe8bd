import { shortName } from '../../shared/core/names.ts';
import type { Environment } from '../../shared/core/options.ts';
import { scopeOf } from './decide-scope.ts';
import type { TerraformOutput } from './terraform-output.ts';

type Flags = {
  readonly subscription: readonly string[];
  readonly consumer: string | undefined;
  readonly project?: string | undefined;
  readonly live: boolean;
};

/** What a run of doctor checks. */
export type Target = ReturnType<typeof targetOf>;

/**
 * Unsets STORE if Redis has no URL. Doctor never opens Redis, and Terraform's outputs omit the URL.
 */
const withoutRedis = (variables: Environment): Environment =>
  scopeOf(variables).usesRedis && !variables.REDIS_URL
    ? { ...variables, STORE: undefined }
    : variables;

/** `--subscription` and `--consumer` select among the functions in Terraform's outputs. */
export function targetOf(
  shell: Environment,
  output: TerraformOutput | undefined,
  { subscription: named, consumer: name, project, live }: Flags,
) {
  const deployed = output?.functions ?? [];
  const namesake =
    deployed.find(({ variables }) => variables.CONSUMER === name) ??
    deployed.find(({ subscription }) => name === subscription || name === shortName(subscription));
  const consumer = name && (namesake?.variables.CONSUMER ?? name);
  const functions = deployed.filter(
    ({ subscription, variables }) =>
      (named.length === 0 || named.map(shortName).includes(shortName(subscription))) &&
      (consumer === undefined || consumer === variables.CONSUMER),
  );
  // The functions share a database, so the first function's variables give access to all their
  // data.
  const first = output?.variables ? undefined : (functions[0] ?? deployed[0]);
  const isOfOneFunction = functions.length === 1 && named.length <= 1;
  const given: Environment = {
    ...shell,
    ...(output?.variables ?? first?.variables),
    ...(first && !isOfOneFunction && { CONSUMER: undefined, SUBSCRIPTION: undefined }),
    ...(consumer !== undefined && { CONSUMER: consumer }),
    ...(project !== undefined && { GOOGLE_CLOUD_PROJECT: project }),
  };
  const kinds = new Set((functions.length > 0 ? functions : deployed).map(({ kind }) => kind));
  const scope = first ? scopeOf(given, [...kinds], first.kind) : scopeOf(given);
  // Add the functions' subscriptions only with --live. Without --live, the list restricts the
  // findings to those subscriptions, which would hide the delayed messages that are stuck.
  const ofFunctions = first && live ? functions.map(({ subscription }) => subscription) : [];
  const listed = named.length > 0 ? named : [...(output?.subscriptions ?? []), ...ofFunctions];
  const own = given.SUBSCRIPTION ?? '';
  const isListed = first !== undefined && listed.map(shortName).includes(own);
  return {
    /** The variables with which doctor opens its clients. */
    environment: scope.isFunctions ? withoutRedis(given) : given,
    scope: {
      ...scope,
      usesRedis: scope.usesRedis || functions.some(({ variables }) => scopeOf(variables).usesRedis),
    },
    subscriptions: [...new Set(isListed ? listed : [...listed, own])].filter((name) => name !== ''),
    /** The deployed functions. Each is checked against its own environment variables. */
    functions: functions.map((one) => ({ ...one, variables: withoutRedis(one.variables) })),
  };
}
