import { configOf } from '../../runtime/config/config.ts';
import { ToolkitError } from '../../shared/core/errors.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { databaseFlagsOf } from '../command-line/database-flags.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Context, Invocation } from '../command-line/invocation.ts';
import { databaseWordsOf } from '../command-line/location.ts';
import { ownPackage } from '../command-line/package-folder.ts';
import { placeLine, whereOf } from '../command-line/place.ts';
import { diagnose, isLocal } from './decide.ts';
import { checkedIn, hasFoundNothing } from './decide-checked.ts';
import { targetOf } from './decide-target.ts';
import { gatherFacts } from './gather.ts';
import { checkedLines, exitCodeOf, locatedResult, problemLines, summaryLines } from './lines.ts';
import { postgresTargetOf } from './read-postgres.ts';
import { soundSettings } from './sound-settings.ts';
import { readTerraformOutput } from './terraform-output.ts';

const liveFlags = ['topic', 'probe-topic', 'timeout', 'impersonate-service-account'] as const;
/**
 * Variables that are prefixed to suggested commands if their values come only from `--terraform`.
 */
const locationVariables = [
  'GOOGLE_CLOUD_PROJECT',
  'FIRESTORE_DATABASE',
  'COLLECTION_PREFIX',
  'DATABASE_SCHEMA',
];

/**
 * Checks the toolkit's settings and cloud resources, and prints each finding with the command that
 * fixes it.
 * @returns the exit code: 1 if there is a finding, 2 if nothing could be checked
 */
export async function runDoctor(call: Invocation<'doctor'>, context: Context): Promise<number> {
  const { flags, dialog } = call;
  const { environment: shell, say, report } = context;
  const { subscription, terraform, live } = flags;
  const stray = live ? undefined : liveFlags.find((name) => [flags[name] ?? []].flat().length > 0);
  if (stray) throw new UsageError(`--${stray} needs --live`);
  const output = terraform === undefined ? undefined : await readTerraformOutput(terraform);
  const target = targetOf(shell, output, flags);
  const { environment } = target;
  const postgres = postgresTargetOf(environment, databaseFlagsOf(flags));
  // Without STORE, a suggested command would use the shell's DATABASE_URL.
  const fromTerraform = [
    ...locationVariables,
    ...(shell.DATABASE_URL && !postgres ? ['STORE'] : []),
  ].filter((name) => environment[name] && environment[name] !== shell[name]);
  const location = {
    variables: fromTerraform.map((name) => `${name}=${quoted(environment[name] ?? '')}`).join(' '),
    flags: databaseWordsOf(postgres?.address, databaseFlagsOf(flags)),
  };
  if (live) {
    const functionSubscriptions =
      subscription.length > 0 ? [] : (output?.functionSubscriptions ?? []);
    const { runLive } = await import('./live.ts');
    return runLive(call, context, { ...target, functionSubscriptions, postgres, location });
  }

  const sound = soundSettings(environment);
  const config = configOf('doctor', sound.environment, { postgres: postgres?.address });
  const place = whereOf(config);
  dialog?.announce(place);
  const [own, folder] = [ownPackage(), process.cwd()];
  const facts = await gatherFacts({ ...target, sound, postgres, own, folder, say });
  const { pubsub, firestore } = facts.services;
  if ('unchecked' in pubsub && firestore && 'unchecked' in firestore)
    throw new ToolkitError(
      'SERVICE_UNAVAILABLE',
      `neither Pub/Sub (${pubsub.unchecked}) nor Firestore (${firestore.unchecked}) can be queried`,
    );
  const diagnosis = locatedResult(diagnose(facts), location);
  const outcome = { ...diagnosis, checked: checkedIn(facts, diagnosis.findings) };
  const judged = hasFoundNothing(facts) ? { ...outcome, checked: [] } : outcome;
  report({ doctor: { ...outcome, place } }, [
    placeLine(place),
    ...problemLines(outcome),
    ...checkedLines(outcome),
    ...summaryLines(judged, isLocal(facts.place), 'value' in facts.attention),
  ]);
  return exitCodeOf(judged);
}
