import type { Problem } from '../../shared/core/diagnosis.ts';
import { failureLine } from '../../shared/core/errors.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { blockExplanations } from '../../shared/fifo/commands/block-explanations.ts';
import {
  type BlockedGroup,
  type BlockedStream,
  exclusionOf,
  groupBlocked,
} from '../../shared/fifo/commands/decide-bulk.ts';
import { sinkAdviceOf } from '../../shared/operations/diagnosis/sink-advice.ts';
import { toolkitCommand } from './action-commands.ts';
import { instant } from './diagnosis-lines.ts';
import type { Finding } from './facts.ts';

export const streamsText = (count: number): string => `${count} stream${count === 1 ? '' : 's'}`;

export const groupLine = ({ cause: { id, reason, failure }, count, consumer }: BlockedGroup) =>
  `Cause ${id}: ${streamsText(count)} of consumer ${quoted(consumer)}, ${reason}${failure ? `, ${failureLine(failure)}` : ''}`;

/** The command that resumes a group, or lists it if each stream needs its own decision. */
export function commandsOfGroup({ consumer, cause }: BlockedGroup) {
  const flags = { cause: cause.id, consumer };
  const [resume, skip] = (['resume', 'skip'] as const).map((verb) =>
    exclusionOf(verb, cause.reason, true) === undefined
      ? toolkitCommand(`streams ${verb}`, { all: true, ...flags })
      : undefined,
  );
  return {
    command: resume ?? toolkitCommand('streams blocked', flags),
    otherCommands: skip === undefined ? [] : [{ action: 'skip', command: skip }],
  };
}

function findingOf(group: BlockedGroup, problems: readonly Problem[]): Finding {
  const { consumer, cause, count, oldestAtMs, examples } = group;
  const { summary, advice } = blockExplanations[cause.reason];
  const more = count > examples.length ? [`${count - examples.length} more`] : [];
  return {
    level: cause.reason === 'diverted' ? 'warning' : 'error',
    what: `blocked streams of ${quoted(consumer)}`,
    why: `${streamsText(count)} (${cause.reason}). ${summary}`,
    details: [
      `Affected: ${[...examples.map(quoted), ...more].join(', ')}`,
      `since ${instant(oldestAtMs)}`,
      ...(cause.failure ? [`Last error: ${failureLine(cause.failure)}`] : []),
      ...sinkAdviceOf(cause.failure),
      advice,
    ],
    ...commandsOfGroup(group),
    ...problems[0],
    problems,
    consumer,
    blockedStreams: { cause: cause.id, reason: cause.reason, count },
  };
}

/** No command resets many streams, so a few of them are worth a finding each. */
const mostSingleResets = 10;

/**
 * One finding for each group of blocked streams, in place of their problems. A single stream keeps
 * its own diagnosis, which says more.
 */
export function foldBlocked(blocked: readonly BlockedStream[], problems: readonly Problem[]) {
  const nameOf = ({ consumer, stream }: Pick<Problem, 'consumer' | 'stream'>) =>
    JSON.stringify([consumer, stream]);
  const diagnosed = new Set(problems.map(nameOf));
  const groups = [
    ...Map.groupBy(blocked, ({ cause, consumer }) => `${cause.id} ${consumer}`).values(),
  ];
  const folded = groups
    .filter(
      (all) =>
        all.length > (all[0]?.cause.reason === 'new-epoch' ? mostSingleResets : 1) ||
        !all.every((one) => diagnosed.has(nameOf(one))),
    )
    .flat();
  const causeIds = new Map(folded.map((one) => [nameOf(one), one.cause.id]));
  const causeIdOf = (problem: Problem) =>
    problem.diagnosis.state === 'blocked' ? causeIds.get(nameOf(problem)) : undefined;
  const problemsOf = ({ consumer, cause }: BlockedGroup) =>
    problems.filter((one) => one.consumer === consumer && causeIdOf(one) === cause.id);
  return {
    findings: groupBlocked(folded).map((group) => findingOf(group, problemsOf(group))),
    others: problems.filter((problem) => causeIdOf(problem) === undefined),
  };
}

/**
 * One outage can block streams with several errors. The first finding about such streams of a
 * consumer then also offers the command that resumes them all.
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
