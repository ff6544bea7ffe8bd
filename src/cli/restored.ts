import { toolkitCommand } from '../operator/diagnosis/toolkit-command.ts';
import { operatorOf } from '../operator/operator.ts';
import type { Uncovered } from '../operator/restore/decide-seek.ts';
import type { ResumedStreams } from '../operator/restore/restored.ts';
import type { Seek } from '../operator/restore/seek-to-backup.ts';
import type { OpenRuntime } from '../runtime/open.ts';
import { formatInstant } from '../shared/core/diagnosis.ts';
import { errorCodeOf, textOf } from '../shared/core/errors.ts';
import { quoted } from '../shared/core/quoted.ts';
import { system } from '../shared/core/time.ts';
import type { Repaired } from '../shared/delay/repair.ts';
import type { RegisteredSubscription } from '../shared/registry/registry.ts';
import { fixLines } from './advice/printed-commands.ts';
import { confirmMany, Declined } from './command-line/dialog.ts';
import { UsageError } from './command-line/failure.ts';
import { pastTimeOf } from './command-line/flag-values.ts';
import { untilInterrupted } from './command-line/interruption.ts';
import type { Context, Invocation } from './command-line/invocation.ts';
import { located } from './command-line/location.ts';
import { checkSettings } from './delay/command.ts';
import { linesOfRepair } from './delay/lines.ts';
import { seekCommandFor } from './doctor/fixes.ts';
import { withShell } from './doctor/with-shell.ts';

/** A step that is left to the operator. */
type Remaining = { readonly what: string; readonly commands: readonly string[] };

type Repair = { readonly repaired?: Repaired; readonly why?: string; readonly hasFailed: boolean };

/**
 * Lets streams and delayed messages continue after a restore of a database. Every step is safe to
 * repeat.
 * @returns the exit code: 1 if a stream was not resumed, a task was not recreated or a seek failed
 */
export async function runRestored(
  call: Invocation<'restored'>,
  { environment, report }: Context,
): Promise<number> {
  const { flags } = call;
  const seekMs =
    flags.seek === undefined || flags.seek === 'earliest' ? undefined : seekTimeOf(flags.seek);
  return withShell('restoredCommand', call, environment, async (runtime, shell) => {
    const { restore } = operatorOf(runtime);
    const registered = await restore.subscriptions();
    const subscriptions = [...registered.keys()];
    const plan = () => Promise.all([...registered].map((one) => restore.planSeek(one, seekMs)));
    if (flags.seek !== undefined)
      await confirmMany(call, async () => [
        `This would record a restore. Subscriptions that would deliver again from ${seekMs === undefined ? 'the earliest safe time' : formatInstant(seekMs)}: ${subscriptions.length}`,
        ...fixLines({ details: (await plan()).map(previewOf) }),
      ]);
    // Checking the seek time seeks the subscriptions and then seeks them back, so Ctrl-C must not
    // stop it halfway.
    if (seekMs !== undefined)
      await untilInterrupted(async (signal) => {
        await restore.refuseTimeAfterBackup(subscriptions, seekMs);
        if (signal.aborted) throw new Declined('Nothing was changed.');
      });
    const { id: origin, restoredAtMs = 0 } = await restore.record();
    const { resumed, refused } = await restore.resumeStreams();
    const { repaired, why, hasFailed } = await repairDelays(runtime);
    const seeks =
      flags.seek === undefined ? undefined : await Promise.all((await plan()).map(restore.seek));
    const hasSeekFailed = seeks?.some((seek) => 'reason' in seek) ?? false;
    const toRun = (what: string, words: string, given = {}): Remaining => ({
      what,
      commands: [located(toolkitCommand(words, given), shell.location)],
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
      // After a failed seek, suggest `restored --seek` again and not a plain seek, which would ack
      // the waiting messages that this command has refused to skip.
      hasSeekFailed &&
        toRun(afterFailedSeek, 'restored', { seek: seekMs === undefined || flags.seek }),
      ...(seeks ? [...registered].flatMap(keysElsewhere) : []),
      seeks ? otherSeeks : remainingSeeks(runtime, subscriptions),
    ].filter((step) => step !== false);
    const answer = { origin, restoredAtMs, resumed, refused, repaired, seeks, remaining };
    report({ restored: answer }, linesOf(answer));
    return refused.length > 0 || hasFailed || hasSeekFailed ? 1 : 0;
  });
}

function seekTimeOf(text: string): number {
  const atMs = pastTimeOf('seek', text);
  if (atMs <= system.clock.nowMs()) return atMs;
  throw new UsageError(`--seek is ${text}, which is in the future; it must be before the backup`);
}

/**
 * Repairs the tasks of delayed messages. Unknown queues or an unreachable Cloud Tasks are reported
 * in the result, so that they do not hide what the other steps have done.
 */
async function repairDelays(runtime: OpenRuntime): Promise<Repair> {
  try {
    const delays = await operatorOf(runtime).delays.commands();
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

const keysElsewhere = ([name, { keys }]: [string, RegisteredSubscription]): Remaining[] =>
  keys === 'database'
    ? []
    : [
        {
          what: `${name} keeps dedup records in ${keys === 'custom' ? 'a custom store' : 'Redis'}. Restore that store to the same time, or the messages that were handled after the backup count as duplicates.`,
          commands: [],
        },
      ];

const afterFailedSeek =
  'Fix the cause of each failed seek, and run this command again. If Pub/Sub no longer has the messages, `subscriptions skip-lost NAME` lets the streams continue without them. If a subscription is no longer needed, run `consumer remove`.';

const otherSeeks: Remaining = {
  what: 'Seek any other subscription that uses this database, such as one that is newer than the backup.',
  commands: [],
};

const remainingSeeks = ({ config }: OpenRuntime, registered: readonly string[]): Remaining => ({
  what: 'If this database was restored, seek each subscription that uses it to BACKUP_TIME, a time before the backup, such as 2026-01-31T04:00:00Z; `restored --seek` needs no time, and seeks all that are listed here. The subscription or its topic must retain acked messages.',
  commands: registered.map(seekCommandFor(config.projectId, config.emulators.pubsub)),
});

const limitTexts: Record<Uncovered['limit'], string> = {
  retention: "they are beyond Pub/Sub's retention",
  dedup: 'their dedup records may have expired',
  firstUse: 'the consumer had no dedup records in this database yet',
};

function doubtText(toMs: number, silentSinceMs: number): string {
  const loss =
    toMs > silentSinceMs
      ? 'the messages between these times are lost unless you repeat the command with an earlier time'
      : 'repeat the command without a time, which also covers the messages that were waiting at the time of the backup';
  return `The given time may be after the backup, because the consumer had been silent since ${formatInstant(silentSinceMs)}. If so, ${loss}.`;
}

function reachOf({ toMs, uncovered, silentSinceMs }: Extract<Seek, { toMs: number }>): string {
  if (silentSinceMs !== undefined)
    return `from ${formatInstant(toMs)}. ${doubtText(toMs, silentSinceMs)}`;
  if (!uncovered) return `from ${formatInstant(toMs)}`;
  const { beforeMs, limit, lastSeenAtMs } = uncovered;
  const loss =
    lastSeenAtMs === undefined
      ? 'That matters only if they were still waiting at the time of the backup'
      : `This database last saw the consumer at ${formatInstant(lastSeenAtMs)}, so the messages between these times may be lost`;
  return `from ${formatInstant(beforeMs)}. Earlier messages are not covered, because ${limitTexts[limit]}. ${loss}.`;
}

const previewOf = (seek: Seek): string =>
  `${seek.subscription}: ${'reason' in seek ? `the seek would fail: ${seek.reason}` : reachOf(seek)}`;

function linesOfSeeks(seeks: readonly Seek[]): string[] {
  if (seeks.length === 0)
    return ['No subscription is registered in this database, so --seek has changed nothing.'];
  const details = seeks.map(
    (seek) =>
      `${seek.subscription}: ${'reason' in seek ? `the seek failed: ${seek.reason}` : `delivers again ${reachOf(seek)}`}`,
  );
  return ['Subscriptions:', ...fixLines({ details })];
}

type Answer = ResumedStreams & {
  readonly restoredAtMs: number;
  readonly repaired: Repaired | undefined;
  readonly seeks: readonly Seek[] | undefined;
  readonly remaining: readonly Remaining[];
};

function linesOf({ restoredAtMs, resumed, refused, repaired, seeks, remaining }: Answer): string[] {
  const named = ({ stream, consumer }: Answer['resumed'][number]) =>
    `stream ${quoted(stream)}, consumer ${quoted(consumer)}`;
  return [
    `Recorded the restore at ${formatInstant(restoredAtMs)}. A running publisher notices it within 15 minutes. In other databases, a blocked stream then continues with its next message.`,
    `Streams that a restore had blocked in this database: ${resumed.length} resumed${refused.length > 0 ? `, ${refused.length} refused` : ''}.`,
    ...fixLines({
      details: [
        ...resumed.map(named),
        ...refused.map((one) => `${named(one)}: refused: ${one.reason}`),
      ],
    }),
    ...(repaired ? ['Delayed messages:', ...fixLines({ details: linesOfRepair(repaired) })] : []),
    ...(seeks ? linesOfSeeks(seeks) : []),
    'What remains:',
    ...remaining.flatMap(({ what, commands }) => [
      `  ${what}`,
      ...commands.map((one) => `    ${one}`),
    ]),
  ];
}
