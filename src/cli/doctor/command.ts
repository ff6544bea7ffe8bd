import { decideDatabase } from '../../runtime/decide-database.ts';
import { ToolkitError } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { bare } from '../../shared/core/options.ts';
import { databaseFlagsOf } from '../command-line/database-flags.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { ownPackage } from '../command-line/package-folder.ts';
import { commandLog } from '../command-line/with-runtime.ts';
import { diagnose } from './decide.ts';
import { checkedIn } from './decide-checked.ts';
import { withDatabaseFlags } from './decide-postgres.ts';
import { scopeOf } from './decide-scope.ts';
import { gatherFacts } from './gather.ts';
import { coloured, exitCodeOf, problemLines, summaryLines } from './lines.ts';
import { postgresTargetOf } from './read-postgres.ts';
import { soundSettings } from './sound-settings.ts';
import { readTerraformOutput } from './terraform-output.ts';

const liveFlags = ['topic', 'probe-topic', 'timeout', 'impersonate-service-account'] as const;

/**
 * Checks the toolkit's settings and cloud resources, and prints each finding with the command that fixes it.
 * @returns the exit code: 1 if there is a finding, 2 if nothing could be checked
 */
export async function runDoctor(
  { flags }: Invocation<'doctor'>,
  shell: Environment,
  print: (line: string) => void,
  say: (step: string) => void,
): Promise<number> {
  const { subscription, consumer, terraform, live, json } = flags;
  const stray = live ? undefined : liveFlags.find((name) => [flags[name] ?? []].flat().length > 0);
  if (stray) throw new UsageError(`--${stray} needs --live`);
  const output = terraform === undefined ? undefined : await readTerraformOutput(terraform);
  const given: Environment = {
    ...shell,
    ...output?.variables,
    ...(consumer !== undefined && { CONSUMER: consumer }),
  };
  // It does not look for the schema first, as other commands do: a missing schema is a finding.
  const choice = decideDatabase(given, databaseFlagsOf(flags));
  if (choice.database === 'firestore' && choice.warning) commandLog().warn({}, choice.warning);
  const postgres = postgresTargetOf(choice, databaseFlagsOf(flags));
  const scope = scopeOf(given, output?.root?.features);
  // Doctor never opens Redis, so it can do without the secret.
  const environment = scope.isFunctions && scope.usesRedis && !given.REDIS_URL ? { ...given, STORE: undefined } : given;
  // Without --live a subscription is compared with the variables, which are those of one function.
  const applied = (live ? output : (output?.root ?? output))?.subscriptions ?? [];
  const named = subscription.length > 0 ? subscription : applied;
  const subscriptions = [...new Set([...named, bare(environment.SUBSCRIPTION ?? '')])].filter((name) => name !== '');
  if (live) return (await import('./live.ts')).runLive({ flags, environment, scope, subscriptions, postgres, print, say });

  const facts = await gatherFacts({
    sound: soundSettings(environment),
    scope,
    subscriptions,
    postgres,
    own: ownPackage(),
    folder: process.cwd(),
    say,
  });
  const { pubsub, firestore } = facts.services;
  if ('unchecked' in pubsub && firestore && 'unchecked' in firestore)
    throw new ToolkitError(
      'SERVICE_UNAVAILABLE',
      `neither Pub/Sub (${pubsub.unchecked}) nor Firestore (${firestore.unchecked}) can be asked`,
    );
  const diagnosis = withDatabaseFlags(diagnose(facts), postgres?.place);
  const outcome = { ...diagnosis, checked: checkedIn(facts, diagnosis.findings) };
  const lines = () => [
    ...problemLines(outcome),
    ...outcome.checked.map(({ what, found }) => `${coloured('ok')}  ${what}: ${found}`),
    ...summaryLines(outcome, Object.keys(facts.place.emulators).length > 0),
  ];
  for (const line of json ? [JSON.stringify({ doctor: outcome })] : lines()) print(line);
  return exitCodeOf(outcome);
}
