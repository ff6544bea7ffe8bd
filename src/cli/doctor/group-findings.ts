import { reasonSentence } from '../../operator/dead-letters/explanations.ts';
import { blockExplanations } from '../../operator/diagnosis/block-explanations.ts';
import { mostExamples } from '../../operator/diagnosis/cause-groups.ts';
import { type CauseGroup, canRetryGroup } from '../../operator/diagnosis/decide-groups.ts';
import { adviceOfGroup } from '../../operator/diagnosis/describe-groups.ts';
import { orderAdviceOf, replayCommandsOf } from '../../operator/diagnosis/describe-order.ts';
import { sinkAdviceOf } from '../../operator/diagnosis/sink-advice.ts';
import { toolkitCommand } from '../../operator/diagnosis/toolkit-command.ts';
import { formatInstant } from '../../shared/core/diagnosis.ts';
import { quoted } from '../../shared/core/quoted.ts';
import type { DeadLetterGroup } from '../../shared/failures/dead-letters/causes.ts';
import { repeatOf } from '../../shared/failures/dead-letters/decide-repeats.ts';
import { shortIdOf } from '../../shared/failures/dead-letters/group-key.ts';
import { errorCommandsOf } from '../advice/printed-commands.ts';
import { lettersText, unsplitText } from '../dead-letters/lines.ts';
import { commandsOf, inspectionOf, type Shell } from './action-commands.ts';
import { commandsOfGroup, streamsText } from './blocked-groups.ts';
import { lastErrorLine, subjectText } from './diagnosis-lines.ts';
import type { Finding } from './facts.ts';

/** @param isCut the group may have more members than were read */
export function findingOfGroup(group: CauseGroup, isCut: boolean, shell: Shell): Finding {
  const { consumer, cause, count, oldestAtMs, members, problems } = group;
  const named = members
    .slice(0, mostExamples)
    .map((one) => (cause.kind === 'retrying' ? subjectText(one) : quoted(one.stream ?? '')));
  const more = count > named.length ? [`${count - named.length} more`] : [];
  const { why, ...remedy } = remedyOf(group, shell);
  return {
    ...remedy,
    otherCommands: [
      ...(remedy.otherCommands ?? []),
      ...errorCommandsOf(cause.failure, members[0] ?? {}),
    ],
    why: isCut ? `at least ${why}` : why,
    details: [
      `Affected: ${[...named, ...more].join(', ')}`,
      `since ${formatInstant(oldestAtMs)}`,
      ...(cause.failure ? [lastErrorLine(cause.failure)] : []),
      ...adviceOfGroup(group),
    ],
    ...problems[0],
    problems,
    consumer,
  };
}

function remedyOf(group: CauseGroup, shell: Shell): Finding {
  const { consumer, cause, count } = group;
  const [first] = group.problems;
  const inspection = first ? inspectionOf(first) : toolkitCommand('status');
  switch (cause.kind) {
    case 'blocked':
      return {
        level: cause.reason === 'diverted' ? 'warning' : 'error',
        what: `blocked streams of ${quoted(consumer)}`,
        why: `${streamsText(count)} (${cause.reason}). ${blockExplanations[cause.reason].summary}`,
        ...commandsOfGroup({ consumer, cause }),
        blockedStreams: { cause: cause.id, reason: cause.reason, count },
      };
    case 'missing': {
      const skip = toolkitCommand('subscriptions skip-lost', {}, cause.subscription);
      // The messages may only seem lost because the database was restored, and then a seek recovers
      // them. In that case, recommend inspecting the streams instead of skipping the messages.
      const isUnseen = cause.reason === 'publisher-unseen';
      return {
        level: 'error',
        what: `missing messages of ${quoted(consumer)}`,
        why: `${count} streams wait for a message that has not arrived.`,
        command: isUnseen ? inspection : skip,
        otherCommands: [
          isUnseen ? { action: 'skip', command: skip } : { action: 'status', command: inspection },
        ],
      };
    }
    case 'retrying':
      return {
        level: 'warning',
        what: `retries of ${quoted(consumer)}`,
        why: `${count} messages ${cause.failure ? 'failed with the same error and are being retried' : 'wait for their next attempt'}.`,
        command: canRetryGroup(group)
          ? toolkitCommand('message --retry', { cause: cause.id, consumer })
          : ((first && commandsOf(first, shell).command) ?? inspection),
        otherCommands: [],
        retries: { cause: cause.id, count },
      };
  }
}

export function findingOfLetters(group: DeadLetterGroup): Finding {
  const { subscription, consumer, reason, count, failure, oldestAtMs, outOfOrder, latestId } =
    group;
  const needsDecision = repeatOf(reason) !== undefined;
  // Selects exactly the dead letters of this group. `discard` then asks for `--yes`.
  const commandOf = (verb: string) =>
    toolkitCommand(`dead-letters ${verb}`, { group: shortIdOf(group) });
  const others = [needsDecision ? 'retry' : 'list', 'discard'] as const;
  return {
    level: 'error',
    what: `dead letters of ${subscription ? quoted(subscription) : 'unpublished messages'}`,
    why: `${lettersText(count)} (${reason}). ${reasonSentence(reason)}`,
    details: [
      `since ${formatInstant(oldestAtMs)}`,
      ...(failure ? [lastErrorLine(failure)] : []),
      ...sinkAdviceOf(failure),
      ...(group.cause === undefined
        ? [`Not one group: ${unsplitText(group)}. \`dead-letters groups\` splits them.`]
        : []),
      needsDecision
        ? 'Look at each, then retry or discard it. A retry can repeat an effect.'
        : 'Fix the cause, then retry them.',
      ...orderAdviceOf(outOfOrder),
    ],
    command: commandOf(needsDecision ? 'list' : 'retry'),
    otherCommands: [
      ...others.map((action) => ({ action, command: commandOf(action) })),
      ...replayCommandsOf(outOfOrder),
      ...errorCommandsOf(failure, { letterId: latestId }),
    ],
    consumer,
    ...(outOfOrder && { outOfOrder }),
    deadLetters: { reason, ...count },
  };
}

/**
 * Adds the command that resumes all of a consumer's streams to the consumer's first finding about
 * exhausted attempts. One outage can block streams with several different errors.
 */
export function withResumeAll(findings: readonly Finding[]): Finding[] {
  const exhausted = findings.filter(
    ({ blockedStreams, diagnosis, stream }) =>
      (blockedStreams?.reason ?? (stream && diagnosis?.cause)) === 'attempts-exhausted',
  );
  const ofConsumer = Map.groupBy(exhausted, ({ consumer }) => consumer);
  return findings.map((finding) => {
    const { consumer, otherCommands = [] } = finding;
    const [first, second] = ofConsumer.get(consumer) ?? [];
    if (finding !== first || !second) return finding;
    const command = toolkitCommand('streams resume', { all: true, consumer });
    return { ...finding, otherCommands: [{ action: 'resume-all', command }, ...otherCommands] };
  });
}
