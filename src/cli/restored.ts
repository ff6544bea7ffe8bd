import { type ResumedStreams, resumeAfterRestore } from '../runtime/admin/restored.ts';
import { decideDatabase } from '../runtime/config/decide-database.ts';
import type { OpenRuntime } from '../runtime/open.ts';
import { errorCodeOf, invalid, textOf } from '../shared/core/errors.ts';
import type { Environment } from '../shared/core/options.ts';
import { quoted } from '../shared/core/quoted.ts';
import type { Repaired } from '../shared/delay/repair.ts';
import type { Invocation } from './command-line/invocation.ts';
import { located } from './command-line/location.ts';
import { checkSettings } from './delay/command.ts';
import { linesOfRepair } from './delay/lines.ts';
import { toolkitCommand } from './doctor/action-commands.ts';
import { fixLines, instant } from './doctor/diagnosis-lines.ts';
import { seekCommandFor } from './doctor/fixes.ts';
import { withShell } from './doctor/session.ts';

/** A step that is left to the operator. */
type Remaining = { readonly what: string; readonly commands: readonly string[] };

type Repair = { readonly repaired?: Repaired; readonly why?: string; readonly hasFailed: boolean };

/**
 * Lets streams and delayed messages continue after a restore of a database. Every step is safe to
 * repeat.
 * @returns the exit code: 1 if a stream was not resumed or a task was not recreated
 */
export async function runRestored(
  { flags }: Invocation<'restored'>,
  environment: Environment,
  print: (line: string) => void,
): Promise<number> {
  const everyConsumer = { ...flags, consumer: undefined };
  return withShell('restoredCommand', everyConsumer, environment, async (runtime, shell) => {
    if (!runtime.config.postgres) rejectFallback(environment);
    const { id: origin, restoredAtMs = 0 } = await (await runtime.origin()).confirmRestore();
    const { resumed, refused } = await resumeAfterRestore(runtime);
    const { repaired, why, hasFailed } = await repairDelays(runtime);
    const toRun = (what: string, words: string): Remaining => ({
      what,
      commands: [located(toolkitCommand(words), shell.location)],
    });
    const remaining = [
      refused.length > 0 && toRun('Resume the streams that were refused.', 'restored'),
      why !== undefined &&
        toRun(`Recreate the missing tasks of delayed messages. ${why}`, 'delay repair'),
      resumed.length > 0 &&
        toRun(
          'Messages that held up the resumed streams become dead letters (conflict or oldEpoch). Run them too, or discard them.',
          'dead-letters list',
        ),
      await seekOf(runtime),
    ].filter((step) => step !== false);
    const answer = { origin, restoredAtMs, resumed, refused, repaired, remaining };
    for (const line of flags.json ? [JSON.stringify({ restored: answer })] : linesOf(answer))
      print(line);
    return refused.length > 0 || hasFailed ? 1 : 0;
  });
}

/** Other commands fall back to Firestore with a warning, which may be another service's database. */
function rejectFallback(environment: Environment): void {
  const choice = decideDatabase(environment);
  if (choice.database === 'postgres' || choice.warning)
    throw invalid(
      'DATABASE_URL is set but cannot be used, so no restore was recorded; fix the cause in the warning, or unset DATABASE_URL if Firestore was restored',
    );
}

/** Unknown queues or an unreachable Cloud Tasks must not hide what the other steps have done. */
async function repairDelays(runtime: OpenRuntime): Promise<Repair> {
  try {
    const delays = await runtime.delays.commands();
    await checkSettings('repair', runtime);
    const repaired = await delays.repair();
    const hasFailed = repaired.failed > 0;
    const isPartial = hasFailed || repaired.tooNew > 0;
    return { repaired, hasFailed, ...(isPartial && { why: 'Some are left.' }) };
  } catch (error) {
    const code = errorCodeOf(error);
    if (code === undefined) throw error;
    return {
      why: `They were not checked: ${textOf(error)}`,
      hasFailed: code !== 'INVALID_SETTINGS',
    };
  }
}

/** Only the operator knows when the backup was taken. A stopped service may not be registered. */
async function seekOf({ config, registry }: OpenRuntime): Promise<Remaining> {
  const names = (await registry()).subscriptions.flatMap(({ name }) => name || []);
  return {
    what: 'If this database was restored, seek each subscription that uses it to BACKUP_TIME, a time before the backup, such as 2026-01-31T04:00:00Z. The subscription or its topic must retain acked messages.',
    commands: [...new Set(names)].map(seekCommandFor(config.projectId, config.emulators.pubsub)),
  };
}

type Answer = ResumedStreams & {
  readonly restoredAtMs: number;
  readonly repaired: Repaired | undefined;
  readonly remaining: readonly Remaining[];
};

function linesOf({ restoredAtMs, resumed, refused, repaired, remaining }: Answer): string[] {
  const named = ({ stream, consumer }: Answer['resumed'][number]) =>
    `stream ${quoted(stream)}, consumer ${quoted(consumer)}`;
  return [
    `Recorded the restore at ${instant(restoredAtMs)}. A running publisher notices it within 15 minutes. In other databases, a blocked stream then continues with its next message.`,
    `Streams that a restore had blocked in this database: ${resumed.length} resumed${refused.length > 0 ? `, ${refused.length} refused` : ''}.`,
    ...fixLines({
      details: [
        ...resumed.map(named),
        ...refused.map((one) => `${named(one)}: refused: ${one.reason}`),
      ],
    }),
    ...(repaired ? ['Delayed messages:', ...fixLines({ details: linesOfRepair(repaired) })] : []),
    'What remains:',
    ...remaining.flatMap(({ what, commands }) => [
      `  ${what}`,
      ...commands.map((one) => `    ${one}`),
    ]),
  ];
}
